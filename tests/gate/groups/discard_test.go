package groups

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// The survivor knows only the freeze of a merge, which the others have abandoned since.
func TestV1_AFrozenSurvivorDiscardsTheLostHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		defer c.Stop()
		c.CreateHalves()
		survivor := c.Nodes[storetest.NodeID(1)]
		survivor.Tune = func(o *raftstore.Options) {
			o.HistoryLimits = func() history.Limits { return history.Limits{Keep: time.Hour} }
		}
		merge := state.Merge{Step: state.MergeFreeze, Left: c.Leader(2).Record(), Right: c.Leader(3).Record()}
		take := func(steps ...state.MergeStep) {
			for _, merge.Step = range steps {
				if _, err := c.TakeStep(merge, time.Minute); err != nil {
					t.Fatal(err)
				}
			}
		}
		take(state.MergeFreeze)
		if err := survivor.Store.MergeReady(t.Context(), merge); err != nil {
			t.Fatal(err)
		}
		survivor.Crash()
		take(state.MergeAbort, state.MergeThaw)
		storetest.MustPut(t, c.Leader(3), storetest.KeyIn(storetest.Upper), "lost")
		lost := c.Leader(3).Status().Version
		c.Nodes[storetest.NodeID(2)].Crash()
		c.Nodes[storetest.NodeID(3)].Crash()

		survivor.Start()
		for _, shard := range []shardmap.ShardID{3, 2} {
			if _, err := survivor.Recover(t, shard, group.Recovery{MemberEpoch: 1000, Term: 1000}); err != nil {
				t.Fatal(err)
			}
		}
		survivor.Crash()
		survivor.Start()
		take(state.MergeAbort, state.MergeThaw)
		survivor.Stop()
		survivor.Start()
		storetest.MustPut(t, c.Leader(3), storetest.KeyIn(storetest.Upper), "kept")
		if _, err := c.Leader(3).Watch(t.Context(), lost, false); !errors.Is(err, kverr.Compacted) {
			t.Errorf("a watch from the lost version: %v", err)
		}
		kept := c.Leader(3).Status().Version
		if floor := survivor.Store.Engine().History().Floor(storetest.Upper, kept); floor <= lost || floor >= kept {
			t.Errorf("the files begin after version %d, want the discard between %d and %d", floor, lost, kept)
		}
	})
}

// The survivor's wall clock is an hour slow, but it has been counting since its last entry.
func TestV1_ASlowClockDoesNotHideTheLostVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		defer c.Stop()
		c.CreateHalves()
		survivor := c.Nodes[storetest.NodeID(1)]
		survivor.Stop()
		storetest.MustPut(t, c.Leader(2), storetest.KeyIn(storetest.Lower), "led by a correct clock")
		survivor.Wall = -time.Hour
		survivor.Start()
		storetest.MustPut(t, c.Leader(2), storetest.KeyIn(storetest.Lower), "kept")
		time.Sleep(time.Minute)
		lost := uint64(time.Now().UnixMicro()) // what the others may have issued unnoticed
		c.Nodes[storetest.NodeID(2)].Crash()
		c.Nodes[storetest.NodeID(3)].Crash()
		time.Sleep(10 * time.Second)
		if _, err := survivor.Recover(t, 2, group.Recovery{MemberEpoch: 1000, Term: 1000}); err != nil {
			t.Fatal(err)
		}
		if version := survivor.Group(2).Status().Version; version <= lost {
			t.Errorf("the shard continues at version %d, but %d may be lost", version, lost)
		}
	})
}
