package raftstore

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// The survivor knows only the freeze of a merge, which the others have abandoned since.
func TestV1_AFrozenSurvivorDiscardsTheLostHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		defer c.stop()
		c.createHalves()
		survivor := c.nodes[nodeID(1)]
		if err := survivor.store.RaiseLevel(shardmap.HistoryFilesLevel); err != nil {
			t.Fatal(err)
		}
		survivor.opts = func(o *Options) {
			o.HistoryLimits = func() history.Limits { return history.Limits{Keep: time.Hour} }
		}
		merge := state.Merge{Step: state.MergeFreeze, Left: c.leader(2).Record(), Right: c.leader(3).Record()}
		take := func(steps ...state.MergeStep) {
			for _, merge.Step = range steps {
				if _, err := c.take(merge, time.Minute); err != nil {
					t.Fatal(err)
				}
			}
		}
		take(state.MergeFreeze)
		if err := survivor.store.MergeReady(t.Context(), merge); err != nil {
			t.Fatal(err)
		}
		survivor.crash()
		take(state.MergeAbort, state.MergeThaw)
		mustPut(t, c.leader(3), keyIn(upper), "lost")
		lost := c.leader(3).Status().Version
		c.nodes[nodeID(2)].crash()
		c.nodes[nodeID(3)].crash()

		survivor.start()
		for _, shard := range []shardmap.ShardID{3, 2} {
			if _, err := survivor.recover(t, shard, Recovery{MemberEpoch: 1000, Term: 1000}); err != nil {
				t.Fatal(err)
			}
		}
		survivor.crash()
		survivor.start()
		take(state.MergeAbort, state.MergeThaw)
		survivor.stop()
		survivor.start()
		mustPut(t, c.leader(3), keyIn(upper), "kept")
		if _, err := c.leader(3).Watch(t.Context(), lost, false); !errors.Is(err, kverr.Compacted) {
			t.Errorf("a watch from the lost version: %v", err)
		}
		kept := c.leader(3).Status().Version
		if floor := survivor.store.History().Floor(upper, kept); floor <= lost || floor >= kept {
			t.Errorf("the files begin after version %d, want the discard between %d and %d", floor, lost, kept)
		}
	})
}

// An earlier release could not replay a Discard.
func TestARecoveryDiscardsOnlyAtItsLevel(t *testing.T) {
	for level, want := range map[int]bool{shardmap.HistoryLevel - 1: false, shardmap.HistoryLevel: true} {
		synctest.Test(t, func(t *testing.T) {
			c := newTestCluster(t, 3)
			defer c.stop()
			c.createHalves()
			survivor := c.nodes[nodeID(1)]
			if err := survivor.store.RaiseLevel(level); err != nil {
				t.Fatal(err)
			}
			c.nodes[nodeID(2)].crash()
			c.nodes[nodeID(3)].crash()
			time.Sleep(10 * time.Second)
			if _, err := survivor.recover(t, 2, Recovery{MemberEpoch: 1000, Term: 1000}); err != nil {
				t.Fatal(err)
			}
			if version := survivor.group(2).Status().Version; (version != 0) != want {
				t.Errorf("level %d: the empty shard has version %d", level, version)
			}
		})
	}
}

// The survivor's wall clock is an hour slow, but it has been counting since its last entry.
func TestV1_ASlowClockDoesNotHideTheLostVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		defer c.stop()
		c.createHalves()
		survivor := c.nodes[nodeID(1)]
		survivor.stop()
		mustPut(t, c.leader(2), keyIn(lower), "led by a correct clock")
		survivor.wall = -time.Hour
		survivor.start()
		if err := survivor.store.RaiseLevel(shardmap.HistoryLevel); err != nil {
			t.Fatal(err)
		}
		mustPut(t, c.leader(2), keyIn(lower), "kept")
		time.Sleep(time.Minute)
		lost := uint64(time.Now().UnixMicro()) // what the others may have issued unnoticed
		c.nodes[nodeID(2)].crash()
		c.nodes[nodeID(3)].crash()
		time.Sleep(10 * time.Second)
		if _, err := survivor.recover(t, 2, Recovery{MemberEpoch: 1000, Term: 1000}); err != nil {
			t.Fatal(err)
		}
		if version := survivor.group(2).Status().Version; version <= lost {
			t.Errorf("the shard continues at version %d, but %d may be lost", version, lost)
		}
	})
}
