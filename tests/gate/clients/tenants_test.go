package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/nodetest"
)

const tenantRecords = 70

// startForTenants returns a cluster with round trips of 1 ms.
func startForTenants(t *testing.T) *nodetest.Cluster {
	return nodetest.Start(t, nodetest.Options{Shards: 3, Latency: 500 * time.Microsecond, WrapDisk: nodetest.BenchmarkDisk})
}

// tenant is a hash tag with records, and a total outside their range.
type tenant string

func (n tenant) record(i int) string { return fmt.Sprintf("{%s}/%02d", n, i%tenantRecords) }

func (n tenant) scan(tx *client.Tx) int { return sumOf(tx, client.Prefix("{"+string(n)+"}/")) }

func (n tenant) getMany(tx *client.Tx) int {
	keys := make([]string, tenantRecords)
	for i := range keys {
		keys[i] = n.record(i)
	}
	results, _ := tx.GetMany(keys...) // Update reports an error
	return len(results)
}

// update reads, works for some time, and writes the tenant's total.
func (n tenant) update(ctx context.Context, app application, work time.Duration, read func(tenant, *client.Tx) int) error {
	return app.Update(ctx, func(tx *client.Tx) error {
		total := read(n, tx)
		time.Sleep(work)
		tx.Put("{"+string(n)+"}total", fmt.Append(nil, total))
		return nil
	})
}

// repeat calls step with 0, 1 and so on until stop is called.
func repeat(step func(i int)) (stop func()) {
	var running sync.WaitGroup
	var stopped atomic.Bool
	running.Go(func() {
		for i := 0; !stopped.Load(); i++ {
			step(i)
		}
	})
	return func() { stopped.Store(true); running.Wait() }
}

// keepWriting changes the tenant's records, with a pause after each.
func (n tenant) keepWriting(app application, pause time.Duration) (stop func()) {
	return repeat(func(i int) {
		if _, err := app.Put(app.t.Context(), n.record(i), []byte("1")); err != nil {
			app.t.Error(err)
		}
		time.Sleep(pause)
	})
}

// slowestTenant starts each tenant's writer at a random time and then all transactions together. It
// returns how long the slowest took.
func slowestTenant(app application, tenants []tenant, writeEvery time.Duration, read func(tenant, *client.Tx) int) time.Duration {
	took := make([]time.Duration, len(tenants))
	var running sync.WaitGroup
	for i, n := range tenants {
		running.Go(func() {
			phase := time.Duration(nodetest.Rand(uint64(i)).Int64N(int64(writeEvery)))
			time.Sleep(phase)
			defer n.keepWriting(app, writeEvery)()
			time.Sleep(writeEvery - phase)
			began := time.Now()
			if err := n.update(app.t.Context(), app, 300*time.Millisecond, read); err != nil {
				app.t.Errorf("%s: %v", n, err)
			}
			took[i] = time.Since(began)
		})
	}
	running.Wait()
	return slices.Max(took)
}

func TestRG5_TenantsDoNotWaitForEachOther(t *testing.T) {
	config := tenant("config")
	for name, read := range map[string]func(tenant, *client.Tx) int{
		"shared range first": func(n tenant, tx *client.Tx) int { return config.scan(tx) + n.scan(tx) },
		"own range first":    func(n tenant, tx *client.Tx) int { return n.scan(tx) + config.scan(tx) },
		"gets":               func(n tenant, tx *client.Tx) int { return config.scan(tx) + n.getMany(tx) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				app := openApplication(t, startForTenants(t))
				tenants := make([]tenant, 1+64)
				for i := range tenants {
					tenants[i] = tenant(fmt.Sprint("t", i))
					app.fill(tenantRecords, tenants[i].record, "1")
				}
				app.fill(3, config.record, "1")
				// No run can pass between these writes. The pauses after conflicts are random, so this is a mean.
				const samples = 4
				var alone time.Duration
				for range samples {
					alone += slowestTenant(app, tenants[:1], 250*time.Millisecond, read) / samples
					time.Sleep(time.Second) // the writers' rest after that hold
				}
				together := slowestTenant(app, tenants[1:], time.Second/3, read)
				t.Logf("one tenant took %v, and the slowest of 64 took %v", alone, together)
				if together > 2*alone {
					t.Error("the tenants have waited for each other")
				}
			})
		})
	}
}

func TestRG5_ASlowUpdateDoesNotStarveQuickOnesOnOtherKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := openApplication(t, startForTenants(t))
		slow, quick := tenant("a"), tenant("a}{b") // one slot, so that their writes wait at the same node
		defer slow.keepWriting(app, 30*time.Millisecond)()
		defer quick.keepWriting(app, 30*time.Millisecond)()
		defer repeat(func(int) {
			if err := slow.update(t.Context(), app, 700*time.Millisecond, tenant.scan); err != nil {
				t.Errorf("the slow update: %v", err)
			}
		})()
		var slowest time.Duration
		for i := range 40 {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			began := time.Now()
			if err := quick.update(ctx, app, 40*time.Millisecond, tenant.scan); err != nil {
				t.Errorf("quick update %d: %v", i, err)
			}
			cancel()
			slowest = max(slowest, time.Since(began))
		}
		if t.Logf("the slowest quick update took %v", slowest); slowest > 700*time.Millisecond {
			t.Error("a quick update has taken longer than a slow run")
		}
	})
}

// Each caller reads a range of its own first, so they ask different nodes for their holds.
func TestRG5_RivalsTakeTurnsWhateverTheyReadFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startForTenants(t)
		defer tenant("shared").keepWriting(openApplication(t, c), 30*time.Millisecond)()
		var callers sync.WaitGroup
		for i := range 9 {
			app := openApplication(t, c)
			callers.Go(func() {
				var e client.Explanation
				err := app.Update(t.Context(), func(tx *client.Tx) error {
					tenant(fmt.Sprint("t", i)).scan(tx)
					tenant("shared").scan(tx)
					time.Sleep(100 * time.Millisecond)
					tx.Put(tenant("shared").record(i), nil)
					return nil
				}, client.Explain(&e))
				if err != nil || e.Runs > 3 { // the third run has the hold
					t.Errorf("caller %d needed %d runs: %v", i, e.Runs, err)
				}
			})
		}
		callers.Wait()
	})
}

// One of the nodes keeps the turns, and each of the others has a turn when it fails.
func TestRG5_ATurnOutlastsNoFailedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Shards: 1})
		req := &kvv1.HoldRequest{Ranges: []*kvv1.KeyRange{{From: []byte("d/"), To: []byte("d0")}}, Id: 1, Writes: [][]byte{[]byte("d/a")}}
		hold := func(node int) error {
			conn := c.Conn(node % len(c.Servers))
			t.Cleanup(func() { conn.Close() })
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			t.Cleanup(cancel)
			return awaitHold(ctx, kvv1.NewChecksClient(conn), req)
		}
		for i, s := range c.Servers {
			first := hold(i)
			resume := s.Pause()
			if err := errors.Join(first, hold(i+1)); err != nil {
				t.Errorf("with node %d paused: %v", i, err)
			}
			resume()
			time.Sleep(5 * time.Second)
		}
		for i, s := range c.Servers {
			if err := errors.Join(s.Stop(), hold(i+1), s.Start()); err != nil {
				t.Errorf("with node %d stopped: %v", i, err)
			}
			time.Sleep(5 * time.Second)
		}
		req.Writes = slices.Repeat(req.Writes, keyrange.MaxHoldWrites+1)
		if err := wire.ErrorFromStatus(hold(0), wire.Unsent); !errors.Is(err, kverr.Invalid) {
			t.Errorf("with too many writes: %v", err)
		}
	})
}

// The writer visits all tenants in turn, and so meets every hold.
func TestRG4_AWriterOfManyRangesKeepsItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const total = 30 * time.Second
		app := openApplication(t, startForTenants(t))
		tenants := []tenant{"a", "b", "c", "d", "e", "f"}
		var waited time.Duration
		stop := repeat(func(i int) {
			var e client.Explanation
			if _, err := app.Put(t.Context(), tenants[i%len(tenants)].record(0), nil, client.Explain(&e)); err != nil {
				t.Error(err)
			}
			waited += e.Hold
			time.Sleep(10 * time.Millisecond)
		})
		var callers sync.WaitGroup
		end := time.Now().Add(total)
		for i, n := range tenants {
			callers.Go(func() {
				for time.Now().Before(end) {
					if err := n.update(t.Context(), app, time.Duration(i+1)*100*time.Millisecond, tenant.scan); err != nil {
						t.Errorf("%s: %v", n, err)
					}
				}
			})
		}
		time.Sleep(total)
		stop()
		callers.Wait()
		if t.Logf("the writer has waited for %v of %v", waited, total); waited == 0 || waited > total/4+3*time.Second {
			t.Error("that is not its share")
		}
	})
}

// Holds of all lengths keep the slow function waiting for seconds. If it ran once more without its hold
// meanwhile, and the hold began during that run, too little of the hold would be left for the next run.
func TestRG5_ASlowUpdateDoesNotWasteItsHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app := openApplication(t, startForTenants(t))
		var callers sync.WaitGroup
		end := time.Now().Add(time.Minute)
		for n, work := range map[tenant]time.Duration{"a": 50 * time.Millisecond, "b": 200 * time.Millisecond, "c": 660 * time.Millisecond} {
			defer n.keepWriting(app, 40*time.Millisecond)()
			callers.Go(func() {
				for time.Now().Before(end) {
					if err := n.update(t.Context(), app, work, tenant.scan); err != nil {
						t.Errorf("%s: %v", n, err)
					}
				}
			})
		}
		callers.Wait()
	})
}
