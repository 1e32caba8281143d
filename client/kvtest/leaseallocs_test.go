//go:build !race

package kvtest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

// The race detector makes sync.Pool drop items, which adds allocations.
func TestALeasedGetAllocatesAtMostOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openHolder(t, kvtest.NewServer(t, kvtest.WithShards(1)))
		writeLeasedKey(t, c, "value")
		readLeasedKey(t, c, "value", client.ServedByLeader, client.LeaseGranted)
		synctest.Wait()
		ctx := t.Context()
		if n := testing.AllocsPerRun(1000, func() { _, _ = c.Get(ctx, leasedKey) }); n > 1 || c.Stats().LeaseHits != 1001 {
			t.Errorf("%v allocations per Get, with %d hits", n, c.Stats().LeaseHits)
		}
	})
}

func TestAHitWithOptionsAllocatesOnlyItsResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openHolder(t, kvtest.NewServer(t, kvtest.WithShards(1)))
		writeLeasedKey(t, c, "value")
		readLeasedKey(t, c, "value", client.ServedByLeader, client.LeaseGranted)
		synctest.Wait()
		ctx, keys := t.Context(), []string{leasedKey, leasedKey}
		for name, opts := range map[string][]client.ReadOption{
			"lease":   {client.LeaseIfPresent(), client.ReadTimeout(time.Second)},
			"stale":   {client.BoundedStale(time.Second)},
			"session": {client.InSession(client.NewSession())},
		} {
			if n := testing.AllocsPerRun(100, func() { _, _ = c.Get(ctx, leasedKey, opts...) }); n > 1 {
				t.Errorf("%s: %v allocations per Get", name, n)
			}
			// These are the options, the results and two values. A driver alone takes five.
			if n := testing.AllocsPerRun(100, func() { _, _ = c.GetMany(ctx, keys, opts...) }); n > 4 {
				t.Errorf("%s: %v allocations per GetMany", name, n)
			}
		}
	})
}
