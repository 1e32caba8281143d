package groups

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// recordedValues returns the values that a key has had, from the first version on.
func recordedValues(t *testing.T, g *group.Group, key string) (values []string) {
	t.Helper()
	q := history.Query{
		Span:   history.Span{Slots: g.Record().Arc, UpTo: g.Applied().Current().Version},
		Ranges: []history.Range{{From: key, To: key + "\x00"}},
	}
	for q.After < q.UpTo {
		page, err := storetest.StoreOf(g).Engine().History().Read(t.Context(), q)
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
		c, n := storetest.NewRecordingNode(t)
		keys := []string{storetest.KeyIn(shardmap.Arc{To: 1000}), storetest.KeyIn(shardmap.Arc{From: 15000, To: shardmap.Slots})}
		var want []string
		writeAndCrash := func(flush bool, shards ...shardmap.ShardID) {
			want = append(want, fmt.Sprint(len(want)))
			for i := range keys {
				side := (i + len(want)/2) % 2 // either shard may have the higher version
				time.Sleep(time.Millisecond)
				storetest.MustPut(t, c.Leader(shards[side]), keys[side], want[len(want)-1])
			}
			if flush {
				if err := n.Store.Engine().Flush(); err != nil {
					t.Fatal(err)
				}
			}
			n.Crash()
			n.Start()
		}
		for round := range 10 {
			child := shardmap.ShardID(3 + round)
			c.Split(2, child, shardmap.Slot(2000+1000*round))
			writeAndCrash(round%3 == 0, 2, child)
			c.MergeNow(2, child)
			writeAndCrash(round%3 == 1, 2, 2)
		}
		for _, key := range keys {
			if got := recordedValues(t, c.Leader(2), key); !slices.Equal(got, want) {
				t.Errorf("the history of %s is %v, want %v", key, got, want)
			}
		}
	})
}

func TestHF2_AFlushRightAfterACommitIncludesItsHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := storetest.NewRecordingNode(t)
		g := c.Leader(2)
		n.Fail.Hook(func(at failpoint.Name) {
			if at == failpoint.ApplyAfter {
				if err := g.Engine().Flush(); err != nil {
					t.Error(err)
				}
			}
		})
		storetest.MustPut(t, g, "k", "v")
		n.Fail.Hook(nil)
		n.Crash()
		n.Start()
		if got := recordedValues(t, c.Leader(2), "k"); !slices.Equal(got, []string{"v"}) {
			t.Errorf("the history is %v", got)
		}
	})
}

func TestHF3_ADiscardLeavesAGapInTheFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := storetest.NewRecordingNode(t)
		before := storetest.MustPut(t, c.Leader(2), "k", "before")
		if err := c.Leader(2).DiscardHistory(t.Context()); err != nil {
			t.Fatal(err)
		}
		after := storetest.MustPut(t, c.Leader(2), "k", "after")
		n.Crash()
		n.Start()
		c.Leader(2)
		if floor := n.Store.Engine().History().Floor(storetest.WholeRing, after); floor <= before || floor >= after {
			t.Errorf("the floor is %d, want the discard between %d and %d", floor, before, after)
		}
	})
}
