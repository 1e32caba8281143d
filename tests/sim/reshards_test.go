package sim

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/workload"
)

// TestPM11_ReshardsUnderFaults reshards three, four or six nodes down and up amid transfers, while nodes
// crash or are cut off in the middle of the splits, moves and merges.
func TestPM11_ReshardsUnderFaults(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		g := newGrowth(t, seed, []int{3, 4, 6}[seed%3])
		var transfers history.Recorder
		world := &workload.World{
			Clients: g.work.Clients, Cached: g.work.Cached, Now: g.work.Now, Record: transfers.Add, ShardOf: g.work.ShardOf,
			Seed: seed, Timeout: callTimeout, Think: g.work.Think,
		}
		bank, err := workload.New(workload.CrossBank, workersPerLoad)
		g.must(err)
		quit := make(chan struct{})
		var workers sync.WaitGroup
		workers.Go(func() { g.work.Work(g.work.World, quit) })
		workers.Go(func() { bank.Work(world, quit) })
		stopWork := sync.OnceFunc(func() { close(quit); workers.Wait() })
		defer stopWork()

		faults := make(map[string]int)
		for _, n := range []int{1 + g.rng.IntN(2), 5 + g.rng.IntN(5), 3 + g.rng.IntN(2)} {
			if g.rng.IntN(2) == 0 { // one that is replaced on its way
				g.startReshard(1 + g.rng.IntN(12))
				time.Sleep(between(g.rng, 0, 3*time.Second))
			}
			g.reshard(n)
			for kind, count := range g.strikes {
				faults[kind] += count
			}
			clear(g.strikes)
		}
		if faults["split"]+faults["merge"] == 0 {
			t.Errorf("too few faults to prove anything: %v", faults)
		}
		stopWork()

		g.must(bank.Settle(t.Context(), world))
		final, err := workload.Final(t.Context(), world)
		g.must(err)
		ops := g.work.history.Ops()
		t.Logf("%d operations, %d of the bank, faults during %v", len(ops), len(transfers.Ops()), faults)
		g.must(checker.Join(checker.Register(ops), checker.Versions(ops), checker.Shards(ops)))
		for _, c := range workload.Checkers(workload.CrossBank, workload.Run{Honest: true, Settled: true, Quiet: world.Now(), Final: final}) {
			g.must(checker.Join(c.Check(transfers.Ops())))
		}
		for _, s := range g.cluster.Running() {
			g.await("the deletion of stray data on "+s.Name, func() bool { return s.Node().Store().Unowned() == nil })
		}
	})
}

func (g *growth) startReshard(n int) {
	g.await(fmt.Sprint("the start of a reshard to ", n), func() bool {
		_, err := g.cluster.Reshard(g.t.Context(), &adminv1.ReshardRequest{Shards: uint32(n)})
		return err == nil
	})
}

// reshard waits for a reshard to n, which must not be reported as done before it is.
func (g *growth) reshard(n int) {
	g.startReshard(n)
	g.await(fmt.Sprint("the reshard to ", n), func() bool {
		progress := g.cluster.LatestReshard(g.t.Context())
		switch progress.GetTarget().GetState() {
		case adminv1.ReshardState_RESHARD_STATE_FAILED:
			g.t.Fatalf("the reshard has failed: %v", progress)
		case adminv1.ReshardState_RESHARD_STATE_DONE:
			if progress.GetShards() != uint32(n) {
				g.t.Fatalf("the reshard to %d is done too early: %v", n, progress)
			}
			return true
		}
		return false
	})
	time.Sleep(15 * time.Second) // nothing that was interrupted may take effect late
	for _, s := range g.cluster.Running() {
		if !slices.Equal(s.Arcs(), shardmap.Arcs(n)) {
			g.t.Fatalf("after the reshard to %d, %s has the slot ranges %v", n, s.Name, s.Arcs())
		}
	}
}
