package store

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// A merge takes in the right shard as it was frozen, without the effects of a later discard.
func TestNS4_TheDiscardOfAFrozenShardIsRepeatedAfterItsMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.CreateHalves()
		merge := state.Merge{Step: state.MergeFreeze, Left: c.Leader(2).Record(), Right: c.Leader(3).Record()}
		if _, err := c.TakeStep(merge, time.Minute); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.Nodes {
			n.Crash()
		}
		for _, n := range c.Nodes {
			n.Tune = func(o *raftstore.Options) { o.MaybeRolledBack = true }
			n.Start()
		}
		c.Leader(2)
		if err := raftstore.DiscardHistory(t.Context(), c.Leader(3)); kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("the discard of a frozen shard returns %v, want a conflict", err)
		}

		var mu sync.Mutex
		var discarded shardmap.Arc
		ask := func(ctx context.Context, rec shardmap.Record) error {
			for _, n := range c.All() {
				g, runs := n.Store.Group(rec.Shard)
				if !runs || !g.Status().Ready {
					continue
				}
				mu.Lock()
				discarded = g.Record().Arc
				mu.Unlock()
				return raftstore.DiscardHistory(ctx, g)
			}
			return kverr.New(kverr.NotLeader, "shard %d has no leader", rec.Shard)
		}
		var requesting sync.WaitGroup
		requesting.Go(func() { c.All()[0].Store.RequestDiscards(t.Context(), ask) })
		time.Sleep(5 * time.Second) // In this virtual time, both shards have their discards.
		if !c.Merge(merge.Left, merge.Right) {
			t.Error("the shards were not merged")
		}
		requesting.Wait()
		if want := (shardmap.Arc{From: merge.Left.Arc.From, To: merge.Right.Arc.To}); discarded != want {
			t.Errorf("the last discard covered %s, want %s", discarded, want)
		}
	})
}
