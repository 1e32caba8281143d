package growth

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	valueBytes = 100
	// loadClients share the load in a cluster of any size. A client per node would double the
	// connections, which take most of the memory.
	loadClients = 4
)

// valueOf returns the only value that a key is ever given.
func valueOf(key string, size int) []byte {
	var seed [32]byte
	copy(seed[:], key)
	value := make([]byte, size)
	_, _ = rand.NewChaCha8(seed).Read(value) // it never fails
	return value
}

// load writes new keys and reads them back. Any operation that fails or returns a wrong value fails
// the test.
type load struct {
	c       *cluster
	clients []*client.Client
	random  *rand.Rand
	written []string

	failure sync.Once // only the first one is reported
}

func (c *cluster) newLoad() *load {
	l := &load{c: c, random: rand.New(rand.NewPCG(*seed, 0))}
	for range loadClients {
		l.clients = append(l.clients, c.client())
	}
	return l
}

// openLoop starts operations at random times, at the given rate per second and however long earlier
// ones take, until next returns nil. It then waits for them.
func (l *load) openLoop(rate float64, next func() func(*client.Client) error) {
	var running sync.WaitGroup
	defer running.Wait()
	for op := next(); op != nil; op = next() {
		time.Sleep(time.Duration(l.random.ExpFloat64() / rate * float64(time.Second)))
		kv := l.clients[l.random.IntN(len(l.clients))]
		running.Go(func() {
			if err := op(kv); err != nil {
				l.failure.Do(func() { l.c.t.Error(err) })
			}
		})
	}
}

// put writes new keys while more, which gets the number started so far, says so. It returns them.
func (l *load) put(rate float64, more func(started int) bool) []string {
	first := len(l.written)
	l.openLoop(rate, func() func(*client.Client) error {
		if !more(len(l.written) - first) {
			return nil
		}
		key := fmt.Sprintf("%016x", l.random.Uint64())
		l.written = append(l.written, key)
		return func(kv *client.Client) error {
			_, err := kv.Put(context.Background(), key, valueOf(key, valueBytes))
			return err
		}
	})
	return l.written[first:]
}

func upTo(n int) func(int) bool { return func(started int) bool { return started < n } }

// get reads each key once, linearizably, and checks its value.
func (l *load) get(rate float64, keys []string) {
	l.openLoop(rate, func() func(*client.Client) error {
		if len(keys) == 0 {
			return nil
		}
		key := keys[0]
		keys = keys[1:]
		return func(kv *client.Client) error {
			item, err := kv.Get(context.Background(), key)
			if err == nil && !bytes.Equal(item.Value, valueOf(key, valueBytes)) {
				return fmt.Errorf("key %s has the value %x, which was not written", key, item.Value)
			}
			return err
		}
	})
}

// keepWriting writes in the background until stop is called. Meanwhile nothing else may use the load.
func (l *load) keepWriting(rate float64) (stop func()) {
	ctx, cancel := context.WithCancel(l.c.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() { l.put(rate, func(int) bool { return ctx.Err() == nil }) })
	stop = func() {
		cancel()
		writer.Wait()
	}
	l.c.t.Cleanup(stop)
	return stop
}

// slotKeys has one key for each slot. A node's share of them is its share of any large set of keys,
// without the noise of a small sample.
var slotKeys = sync.OnceValue(func() []string {
	keys := make([]string, shardmap.Slots)
	for i, missing := 0, len(keys); missing > 0; i++ {
		key := fmt.Sprint("slot-key-", i)
		if slot := shardmap.SlotOf([]byte(key)); keys[slot] == "" {
			keys[slot] = key
			missing--
		}
	}
	return keys
})

const batchKeys = 1024

// fill writes a value of the given size to every slot.
func (c *cluster) fill(kv *client.Client, size int) {
	for keys := range slices.Chunk(slotKeys(), batchKeys) {
		var pairs []client.KV
		for _, key := range keys {
			pairs = append(pairs, client.KV{Key: key, Value: valueOf(key, size)})
		}
		_, err := kv.PutMany(c.t.Context(), pairs)
		c.must(err)
	}
}

// verify checks that all keys have their values.
func (c *cluster) verify(kv *client.Client, all []string, size int) {
	c.t.Helper()
	for keys := range slices.Chunk(all, batchKeys) {
		results, err := kv.GetMany(c.t.Context(), keys)
		c.must(err)
		for i, r := range results {
			if r.Err != nil || !bytes.Equal(r.Item.Value, valueOf(keys[i], size)) {
				c.t.Fatalf("the acknowledged write of %s is lost: value %x, error %v", keys[i], r.Item.Value, r.Err)
			}
		}
	}
}
