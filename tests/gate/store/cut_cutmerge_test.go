package store

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/views/cut"
	"github.com/ringfort/ringfort/shardmap"
)

// A merge is in the database before the lock table shows the records that it has brought in.
func TestTX6_ACutDuringAMergeMissesNoCommittedRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		n, points := c.Nodes[storetest.NodeID(1)], new(failpoint.Set)
		n.Stop()
		n.Tune = func(o *raftstore.Options) { o.Hooks.Failpoints = points }
		n.Start()
		right := shardmap.Arc{From: storetest.Half, To: shardmap.Slots - 1}
		c.Create(storetest.Record(2, storetest.Lower, 1), storetest.Record(3, right, 1))

		key := []byte(storetest.KeyIn(right))
		home, elsewhere := shardmap.SlotOf(key), []state.Part{{Slot: right.To, Version: 1}}
		for _, op := range []state.Op{
			{Kind: state.OpStep, Key: key, Txn: &state.Txn{Then: []state.Op{{Kind: state.OpGet, Key: key}}},
				Step: &state.Step{Kind: state.StepBegin, Home: home, Parts: elsewhere}},
			{Kind: state.OpStep, Step: &state.Step{Kind: state.StepCommit, Home: home, Parts: elsewhere, Answer: state.Result{Verdict: state.Applied}}},
		} {
			if res, err := storetest.Do(c.Leader(3), op); err != nil || res.Verdict != state.Applied {
				t.Fatal(res, err)
			}
		}

		held := make(chan []cut.Shard, 1)
		var once sync.Once
		points.Hook(func(at failpoint.Name) {
			if at != failpoint.ApplyAfter {
				return
			}
			if rec, _, _ := state.ReadRecord(statedb.Read(n.Store.Engine().State()), storetest.Lower.From); rec.Arc.To == right.To {
				once.Do(func() {
					shards, _ := n.Store.Cuts().Hold(t.Context(), cut.ID{1}, cut.ForBackup, time.Second)
					held <- shards
				})
			}
		})
		c.MergeNow(2, 3)
		shards := storetest.Received(t, held)
		if i := slices.IndexFunc(shards, func(s cut.Shard) bool { return s.Record.Shard == 2 }); i < 0 || shards[i].Err == nil {
			t.Errorf("the merged shard was not refused: %+v", shards)
		}
	})
}
