package store

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

// meanRoundTrips runs a read from 48 callers, and returns its mean duration on the virtual clock.
func meanRoundTrips(t *testing.T, read func() error) float64 {
	const callers, warmUp, reads = 48, 5, 20
	var total atomic.Int64
	var running sync.WaitGroup
	for caller := range uint64(callers) {
		running.Go(func() {
			rng := rand.New(rand.NewPCG(caller, 1))
			for i := range warmUp + reads {
				time.Sleep(time.Duration(rng.Int64N(int64(2 * storetest.DistantRoundTrip))))
				began := time.Now()
				if err := read(); err != nil {
					t.Error(err)
				}
				if i >= warmUp {
					total.Add(int64(time.Since(began)))
				}
			}
		})
	}
	running.Wait()
	return float64(total.Load()) / (callers * reads) / float64(storetest.DistantRoundTrip)
}

func TestReadsDoNotWaitForEarlierRoundsToDistantNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.SlowDown(storetest.DistantRoundTrip / 2)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		c.Known(2)
		c.Agree(2)
		await := func(g *group.Group) func() error {
			return func() error {
				_, err := g.Reads().Await(t.Context(), replica.ReadSpec{AnyReplica: true})
				return err
			}
		}
		follower := c.Nodes[storetest.NodeID(2)].Group(2)
		for _, row := range []struct {
			name string
			read func() error
			most float64
		}{
			{"leader", await(c.Leader(2)), 1.05},
			{"follower", await(follower), 2.2},
			{"node scan", func() error {
				return storetest.StoreOf(follower).Scans().MakeCurrent(t.Context(), follower)
			}, 1.1},
		} {
			took := meanRoundTrips(t, row.read)
			t.Logf("%s: %.3f round trips", row.name, took)
			if took < 1 || took > row.most {
				t.Errorf("%s: want 1 to %.2f round trips", row.name, row.most)
			}
		}
	})
}
