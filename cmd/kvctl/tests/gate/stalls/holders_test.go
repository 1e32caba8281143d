package stalls

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/lock"
	"github.com/ringfort/ringfort/internal/testing/testtier"
)

func TestLocksAndEphemeralKeysOutliveASilentNode(t *testing.T) {
	const ttl = client.MinEphemeralTTL
	for _, f := range faults {
		t.Run(f.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, layout{3, 3, 1})
				lease, err := lock.Lock(t.Context(), c.open(), "lock", lock.WithTTL(ttl))
				c.must(err)
				registration, err := c.open().Register(t.Context(), "service", nil, ttl, client.WithoutRestore())
				c.must(err)
				time.Sleep(ttl/3 - prompt/4) // the worst moment is just before a renewal
				f.inject(c)
				time.Sleep(3 * ttl)
				c.must(lease.Err())
				c.must(lease.Unlock(t.Context()))
				c.must(registration.RenewalErr())
				_, err = c.open().Get(t.Context(), "service")
				c.must(err)
			})
		})
	}
}

// Slow syncs stand in for an overloaded machine. Each fenced write locks the key of the lock.
func TestHN5_AHolderKeepsItsLockAmongItsOwnFencedWrites(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	const callers, ttl = 800, 6 * time.Second
	for _, syncTime := range []time.Duration{100 * time.Millisecond, 150 * time.Millisecond} {
		t.Run(fmt.Sprint("syncs of ", syncTime), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, layout{3, 3, 6})
				for _, s := range c.Servers {
					s.SlowLog(syncTime)
				}
				kv := c.open()
				lease, err := lock.Lock(t.Context(), kv, c.led, lock.WithTTL(ttl))
				c.must(err)
				ctx, cancel := context.WithTimeout(lease.Context(), 3*ttl)
				defer cancel()
				var running sync.WaitGroup
				var written atomic.Int64
				for i := range callers {
					running.Go(func() {
						for ctx.Err() == nil {
							if r, _ := kv.Txn().If(lease.Guard()).Then(client.OpPut(fmt.Sprint(i), nil)).Commit(ctx, client.CrossSlot()); r.Succeeded {
								written.Add(1)
							}
							time.Sleep(roundTrip)
						}
					})
				}
				running.Wait()
				if err := lease.Err(); err != nil || written.Load() < callers/2 {
					t.Errorf("after %d writes: %v", written.Load(), err)
				}
				c.must(lease.Unlock(t.Context()))
			})
		})
	}
}
