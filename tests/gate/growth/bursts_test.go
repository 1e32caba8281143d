package growth

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

var (
	burstClients  = flag.Int("burst.clients", 4, "the clients among which a burst is divided")
	burstDeadline = flag.Duration("burst.deadline", 5*time.Second, "the deadline of the calls in BenchmarkUpdateBursts")
)

const burstShards = 6

// counterIn returns a key in one of the shards, which are counted in slot order.
func counterIn(shard int) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("counter/", i); shardmap.Arcs(burstShards)[shard].Contains(shardmap.SlotOf([]byte(key))) {
			return key
		}
	}
}

// burster sends bursts of calls that each increase one counter and put a key of their own.
type burster struct {
	clients []*client.Client
	counter string
	call    func(ctx context.Context, kv *client.Client, counter, own string) error
	calls   atomic.Int64
}

func newBurster(tb testing.TB, c *nodetest.Cluster, clients, shard int) *burster {
	b := &burster{counter: counterIn(shard), call: updateCounter}
	for range clients {
		kv, err := client.Open(tb.Context(), c.Servers[0].Address(), client.WithDialer(c.Dial))
		if err != nil {
			tb.Fatal(err)
		}
		tb.Cleanup(func() { _ = kv.Close() })
		if _, err := kv.Put(tb.Context(), b.counter, []byte("0")); err != nil {
			tb.Fatal(err)
		}
		b.clients = append(b.clients, kv)
	}
	return b
}

func updateCounter(ctx context.Context, kv *client.Client, counter, own string) error {
	return kv.Update(ctx, func(tx *client.Tx) error {
		item, err := tx.Get(counter)
		n, _ := strconv.Atoi(string(item.Value))
		tx.Put(counter, []byte(strconv.Itoa(n+1)))
		tx.Put(own, nil)
		return err
	})
}

func addToCounter(ctx context.Context, kv *client.Client, counter, own string) error {
	_, err := kv.Txn().Then(client.OpAdd(counter, 1), client.OpPut(own, nil)).Commit(ctx, client.CrossSlot())
	return err
}

func (b *burster) once(ctx context.Context) error {
	n := int(b.calls.Add(1))
	return b.call(ctx, b.clients[n%len(b.clients)], b.counter, fmt.Sprint("own/", n))
}

func (b *burster) serialRate(tb testing.TB, length time.Duration) float64 {
	began, calls := time.Now(), 0.0
	for ; time.Since(began) < length; calls++ {
		if err := b.once(tb.Context()); err != nil {
			tb.Fatal(err)
		}
	}
	return calls / time.Since(began).Seconds()
}

func (b *burster) count(tb testing.TB) int64 {
	item, err := b.clients[0].Get(tb.Context(), b.counter)
	if err != nil {
		tb.Fatal(err)
	}
	n, _ := strconv.ParseInt(string(item.Value), 10, 64)
	return n
}

// burst starts calls at an interval, which may be 0. It returns the commits per second until the last
// call has returned, and the share of the calls that are in doubt.
func (b *burster) burst(tb testing.TB, calls int, interval, deadline time.Duration) (rate, inDoubt float64) {
	var running sync.WaitGroup
	var committed, unknown atomic.Int64
	before, began := b.count(tb), time.Now()
	for range calls {
		running.Go(func() {
			ctx, cancel := context.WithTimeout(tb.Context(), deadline)
			defer cancel()
			switch err := b.once(ctx); {
			case err == nil:
				committed.Add(1)
			case errors.Is(err, client.ErrInDoubt):
				unknown.Add(1)
			case !errors.Is(err, client.ErrTimeout):
				tb.Error(err)
			}
		})
		time.Sleep(interval)
	}
	running.Wait()
	rate = float64(committed.Load()) / time.Since(began).Seconds()
	if grown := b.count(tb) - before; grown < committed.Load() || grown > committed.Load()+unknown.Load() {
		tb.Errorf("the counter has grown by %d after %d commits and %d unknown outcomes", grown, committed.Load(), unknown.Load())
	}
	return rate, float64(unknown.Load()) / float64(calls)
}

// BenchmarkUpdateBursts sends bursts that would take some multiple of their deadline one call after
// another, to three nodes in this process. The counter is in the first or the last shard. The serial rate
// is measured before and after each burst. Run it with -benchtime 1x.
func BenchmarkUpdateBursts(b *testing.B) {
	cluster := nodetest.Start(b, nodetest.Options{Shards: burstShards, WrapDisk: nodetest.BenchmarkDisk})
	for _, shard := range []int{0, burstShards - 1} {
		bursts := newBurster(b, cluster, *burstClients, shard)
		for _, load := range []float64{0.5, 2, 8} {
			b.Run(fmt.Sprintf("shard=%d/load=%v", shard, load), func(b *testing.B) {
				serial := bursts.serialRate(b, 2*time.Second)
				calls := int(load * serial * burstDeadline.Seconds())
				rate, inDoubt := bursts.burst(b, calls, 0, *burstDeadline)
				serial = (serial + bursts.serialRate(b, 2*time.Second)) / 2
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(float64(calls), "calls")
				b.ReportMetric(serial, "serial/s")
				b.ReportMetric(100*rate/serial, "%-of-serial")
				b.ReportMetric(100*inDoubt, "%-in-doubt")
			})
		}
	}
}

func TestTX14_BurstsCommitNearTheSerialRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBurster(t, nodetest.Start(t, nodetest.Options{Shards: burstShards, Latency: 5 * time.Millisecond}), *burstClients, burstShards-1)
		serial := b.serialRate(t, time.Second)
		var sent, unknown float64
		try := func(name string, load float64, interval, deadline time.Duration) {
			calls := int(load * serial * deadline.Seconds())
			rate, inDoubt := b.burst(t, calls, interval, deadline)
			t.Logf("%s of %d calls: %.0f %% of the serial rate, %.1f %% in doubt", name, calls, 100*rate/serial, 100*inDoubt)
			if rate < 0.7*serial {
				t.Error("want at least 70 % of the serial rate")
			}
			if inDoubt >= 0.02 && inDoubt > 2/float64(calls) {
				t.Error("want under 2 % in doubt, or at most two calls")
			}
			sent, unknown = sent+float64(calls), unknown+inDoubt*float64(calls)
		}
		try("a burst", 0.5, 0, 10*time.Second) // enough calls that one random pause does not decide
		try("a burst", 2, 0, 6*time.Second)
		try("a burst", 8, 0, 3*time.Second)
		try("a lasting overload", 16, time.Duration(float64(time.Second)/serial/4), 2*time.Second)
		b.call = addToCounter
		try("a burst without reads", 6, 0, time.Second)
		if unknown >= 0.02*sent {
			t.Errorf("%.0f of %.0f calls are in doubt", unknown, sent)
		}
	})
}
