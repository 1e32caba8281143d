package clients

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/lease"
)

// This is the exception that docs/develop/cache.md states: a transaction keeps its earlier locks while a later
// shard waits for a holder.
func TestCL5_ASilentHolderDelaysTheKeysOfATransactionOnlyForItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 2})
		holder, writer, reader := newLeaseHolder(t, c), newLeaseUser(t, c), newLeaseUser(t, c)
		locked := leasedKeyIn(false)
		free := "{" + locked + "}free"
		reader.write(locked, "before")
		reader.write(free, "before")
		holder.hold(leasedKeyIn(true), "")
		holder.deaf.Store(true)
		committed := make(chan error, 1)
		go func() { committed <- putInBothHalves(writer, "txn") }()
		nodetest.Await(t, "the lock in the first shard", func() bool {
			g, _ := c.Leader(2).Node().Store().Group(2)
			return g.Locks().Stats().Keys > 0
		})

		waitFor := func(key string) time.Duration {
			began := time.Now()
			if _, err := reader.Get(t.Context(), key); err != nil {
				t.Error(err)
			}
			return time.Since(began)
		}
		if d := waitFor(free); d > 50*time.Millisecond {
			t.Errorf("a key outside the transaction waited for %v", d)
		}
		if d := waitFor(locked); d < 100*time.Millisecond || d > lease.Hold+300*time.Millisecond {
			t.Errorf("a key of the transaction waited for %v, which docs/develop/cache.md does not describe", d)
		}
		if err := <-committed; err != nil {
			t.Error(err)
		}
	})
}
