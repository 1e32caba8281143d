package raftstore

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/shardmap"
)

// newRecordingNode has the only replica of shard 2, so that no peer can make up for a lost file.
func newRecordingNode(t *testing.T) (*testCluster, *testNode) {
	c := newTestCluster(t, 1)
	n := c.nodes[nodeID(1)]
	if err := n.store.RaiseLevel(shardmap.HistoryFilesLevel); err != nil {
		t.Fatal(err)
	}
	n.opts = func(o *Options) {
		o.HistoryLimits = func() history.Limits { return history.Limits{Keep: time.Hour} }
	}
	n.crash()
	n.start()
	c.create(record(2, wholeRing, 1))
	return c, n
}

// recordedValues returns the values that a key has had, from the first version on.
func recordedValues(t *testing.T, g *Group, key string) (values []string) {
	t.Helper()
	q := history.Query{
		Span:   history.Span{Slots: g.Record().Arc, UpTo: g.applied.Load().version},
		Ranges: []history.Range{{From: key, To: key + "\x00"}},
	}
	for q.After < q.UpTo {
		page, err := g.store.History().Read(t.Context(), q)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range page.Changes {
			values = append(values, string(c.Value))
		}
		q.After = page.UpTo
	}
	return values
}

func TestHF2_HistorySurvivesPowerCutsSplitsAndMerges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := newRecordingNode(t)
		keys := []string{keyIn(shardmap.Arc{To: 1000}), keyIn(shardmap.Arc{From: 15000, To: shardmap.Slots})}
		var want []string
		writeAndCrash := func(flush bool, shards ...shardmap.ShardID) {
			want = append(want, fmt.Sprint(len(want)))
			for i := range keys {
				side := (i + len(want)/2) % 2 // either shard may have the higher version
				time.Sleep(time.Millisecond)
				mustPut(t, c.leader(shards[side]), keys[side], want[len(want)-1])
			}
			if flush {
				if err := n.store.flush(); err != nil {
					t.Fatal(err)
				}
			}
			n.crash()
			n.start()
		}
		for round := range 10 {
			child := shardmap.ShardID(3 + round)
			c.split(2, child, shardmap.Slot(2000+1000*round))
			writeAndCrash(round%3 == 0, 2, child)
			c.mergeNow(2, child)
			writeAndCrash(round%3 == 1, 2, 2)
		}
		for _, key := range keys {
			if got := recordedValues(t, c.leader(2), key); !slices.Equal(got, want) {
				t.Errorf("the history of %s is %v, want %v", key, got, want)
			}
		}
	})
}

func TestHF2_AFlushRightAfterACommitIncludesItsHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := newRecordingNode(t)
		g := c.leader(2)
		n.fail.Hook(func(at failpoint.Name) {
			if at == failpoint.ApplyAfter {
				if err := g.store.flush(); err != nil {
					t.Error(err)
				}
			}
		})
		mustPut(t, g, "k", "v")
		n.fail.Hook(nil)
		n.crash()
		n.start()
		if got := recordedValues(t, c.leader(2), "k"); !slices.Equal(got, []string{"v"}) {
			t.Errorf("the history is %v", got)
		}
	})
}

func TestHF3_ADiscardLeavesAGapInTheFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := newRecordingNode(t)
		before := mustPut(t, c.leader(2), "k", "before")
		if err := c.leader(2).DiscardHistory(t.Context()); err != nil {
			t.Fatal(err)
		}
		after := mustPut(t, c.leader(2), "k", "after")
		n.crash()
		n.start()
		c.leader(2)
		if floor := n.store.History().Floor(wholeRing, after); floor <= before || floor >= after {
			t.Errorf("the floor is %d, want the discard between %d and %d", floor, before, after)
		}
	})
}
