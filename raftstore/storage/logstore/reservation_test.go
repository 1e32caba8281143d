package logstore

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestABatchWaitsBrieflyForAGroupWithAReservation(t *testing.T) {
	const syncTime = 10 * time.Millisecond
	for name, c := range map[string]struct {
		needs, delays time.Duration // what the group takes to build its entry, and what that costs another
		syncs         uint64
	}{
		"in time":  {reservationTimeout / 5, reservationTimeout / 5, 2},
		"too late": {5 * syncTime, reservationTimeout, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := options(t, vfs.NewCrashableMem())
				o.BeforeSync = func() { time.Sleep(syncTime) }
				d := mustOpen(t, o)
				defer mustClose(t, d)
				syncing, queued, reserving := createLog(t, d, 1), createLog(t, d, 2), createLog(t, d, 3)
				if reserving.Reserve() != nil {
					t.Fatal("an idle log makes a group wait")
				}
				store := func(g *Group) {
					if err := g.StoreLogs(entries(11, 1, 5)); err != nil {
						t.Error(err)
					}
				}
				before, start := d.Stats().Syncs, time.Now()
				var wg sync.WaitGroup
				wg.Go(func() { store(syncing) })
				synctest.Wait()
				wg.Go(func() {
					<-reserving.Reserve()
					time.Sleep(c.needs)
					store(reserving)
				})
				store(queued)
				delay := time.Since(start) - 2*syncTime
				wg.Wait()
				if syncs := d.Stats().Syncs - before; syncs != c.syncs || delay != c.delays {
					t.Errorf("got %d syncs and a delay of %s, want %d and %s", syncs, delay, c.syncs, c.delays)
				}
			})
		})
	}
}
