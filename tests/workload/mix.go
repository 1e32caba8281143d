package workload

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/history"
)

// Mix is plain operations on single keys. Each worker has keys of its own, so that a history of any
// length is quick to check. Only the counters are shared.
type Mix struct {
	Prefix  string // of all keys; nobody else may write there
	Workers int
	// Tags are hash tags. Each gets Workers of its own, which a stall of another shard does not hold
	// up. Without tags, the keys of every worker spread over all shards.
	Tags []string
	// Keys is how many keys a worker uses. With 0, each put writes a new key, and gets and deletes
	// go to the latest.
	Keys int
	// Gets, Deletes and Adds are shares out of ten. The other operations are puts.
	Gets, Deletes, Adds int
	// Padding is the number of bytes that follow each value. The history omits them.
	Padding int
}

// mixCounters is enough counters to have some in every shard.
const mixCounters = 64

// Work implements Workload.
func (m Mix) Work(w *World, stop <-chan struct{}) {
	var all sync.WaitGroup
	for i := range m.Workers * max(1, len(m.Tags)) {
		k, prefix := w.newWorker(stop), m.Prefix
		if len(m.Tags) > 0 {
			prefix += m.Tags[i%len(m.Tags)]
		}
		all.Go(func() { m.work(k, prefix) })
	}
	all.Wait()
}

func (m Mix) work(k *worker, prefix string) {
	for n := 0; k.rest(); {
		if m.Keys > 0 {
			n = k.rng.IntN(m.Keys)
		}
		key := func() string { return fmt.Sprintf("%s%d/%d", prefix, k.id, n) }
		switch turn := k.rng.IntN(10); {
		case turn < m.Gets:
			k.do(history.Op{Kind: history.Get, Key: key()}, func(ctx context.Context, op *history.Op) error {
				err := getFrom(k.client)(ctx, op)
				op.Value = m.unpadded(op.Value)
				return err
			})
		case turn < m.Gets+m.Deletes:
			k.del(key())
		case turn < m.Gets+m.Deletes+m.Adds:
			k.do(increment(prefix+counter(k.rng.IntN(mixCounters))), k.add)
		default:
			if m.Keys == 0 {
				n++
			}
			k.do(history.Op{Kind: history.Put, Key: key(), Value: k.Value()}, func(ctx context.Context, op *history.Op) error {
				r, err := k.client.Put(ctx, op.Key, []byte(op.Value+m.padding()))
				op.Version = r.Version
				return err
			})
		}
	}
}

func (m Mix) padding() string { return strings.Repeat("x", m.Padding) }

func (m Mix) unpadded(value string) string {
	return strings.Clone(strings.TrimSuffix(value, m.padding()))
}

// Settle implements Workload. Check makes the final reads.
func (Mix) Settle(context.Context, *World) error { return nil }

// Check stops the load, and compares its history with itself and with what c finds. It ignores the
// versions that c finds, so the keys may have been restored from a backup.
func (m Mix) Check(ctx context.Context, l *Load, c *client.Client) error {
	if l.Stop(); l.Writes() == 0 {
		return errors.New("no write was acknowledged")
	}
	var final []history.Item
	for item, err := range c.Scan(ctx, client.Prefix(m.Prefix), client.BySlot(), client.Piecewise()) {
		if err != nil {
			return err
		}
		final = append(final, history.Item{Key: item.Key, Value: m.unpadded(string(item.Value))})
	}
	ops := l.Ops()
	return checker.Join(checker.Kept(ops, final), checker.Register(ops), checker.Counter(ops), checker.Errors(ops))
}
