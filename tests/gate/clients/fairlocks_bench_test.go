package clients

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/lock"
	"github.com/ringfort/ringfort/node/nodetest"
)

// BenchmarkFencedWrites compares writers that are fenced by one lock with writers of unrelated keys, on
// three nodes in this process. Every transaction spans two shards. It fails if the lock is lost, so give
// it a -benchtime of several TTLs.
func BenchmarkFencedWrites(b *testing.B) {
	const ttl = 5 * time.Second
	cluster := nodetest.Start(b, nodetest.Options{Shards: 3})
	c, err := client.Open(b.Context(), cluster.Servers[0].Address(), client.WithDialer(cluster.Dial))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = c.Close() })
	b.Run("unrelated", func(b *testing.B) {
		commitConcurrently(b, func(i int) *client.Txn {
			return c.Txn().Then(client.OpPut(keyAt(cluster, i, i), nil), client.OpPut(keyAt(cluster, i+1, i), nil))
		})
	})
	for shard, name := range []string{"first", "middle", "last"} {
		b.Run(fmt.Sprint("lock=", name), func(b *testing.B) {
			held, err := lock.Lock(b.Context(), c, keyAt(cluster, shard, "lock"), lock.WithTTL(ttl))
			if err != nil {
				b.Fatal(err)
			}
			commitConcurrently(b, func(i int) *client.Txn {
				return c.Txn().If(held.Guard()).Then(client.OpPut(keyAt(cluster, shard+1+i%2, i), nil))
			})
			if err := errors.Join(held.Err(), held.Unlock(b.Context())); err != nil {
				b.Error(err)
			}
		})
	}
}

func commitConcurrently(b *testing.B, txnOf func(writer int) *client.Txn) {
	const writers = 400
	var started atomic.Int64
	var running sync.WaitGroup
	b.ResetTimer()
	for i := range writers {
		running.Go(func() {
			for started.Add(1) <= int64(b.N) && !b.Failed() {
				if r, err := txnOf(i).Commit(b.Context(), client.CrossSlot()); err != nil || !r.Succeeded {
					b.Errorf("succeeded: %t, %v", r.Succeeded, err)
				}
			}
		})
	}
	running.Wait()
	b.StopTimer()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "txns/s")
}
