package raftstore

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// A merge is in the database before the lock table shows the records that it has brought in.
func TestTX6_ACutDuringAMergeMissesNoCommittedRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n, points := c.nodes[nodeID(1)], new(failpoint.Set)
		n.stop()
		n.opts = func(o *Options) { o.Failpoints = points }
		n.start()
		right := shardmap.Arc{From: half, To: shardmap.Slots - 1}
		c.create(record(2, lower, 1), record(3, right, 1))

		key := []byte(keyIn(right))
		home, elsewhere := shardmap.SlotOf(key), []state.Part{{Slot: right.To, Version: 1}}
		for _, op := range []state.Op{
			{Kind: state.OpStep, Key: key, Txn: &state.Txn{Then: []state.Op{{Kind: state.OpGet, Key: key}}},
				Step: &state.Step{Kind: state.StepBegin, Home: home, Parts: elsewhere}},
			{Kind: state.OpStep, Step: &state.Step{Kind: state.StepCommit, Home: home, Parts: elsewhere, Answer: state.Result{Verdict: state.Applied}}},
		} {
			if res, err := do(c.leader(3), op); err != nil || res.Verdict != state.Applied {
				t.Fatal(res, err)
			}
		}

		held := make(chan []CutShard, 1)
		var once sync.Once
		points.Hook(func(at failpoint.Name) {
			if at != failpoint.ApplyAfter {
				return
			}
			if rec, _, _ := state.ReadRecord(statedb.Read(n.store.state), lower.From); rec.Arc.To == right.To {
				once.Do(func() {
					shards, _ := n.store.HoldCut(t.Context(), CutID{1}, ForBackup, time.Second)
					held <- shards
				})
			}
		})
		c.mergeNow(2, 3)
		shards := received(t, held)
		if i := slices.IndexFunc(shards, func(s CutShard) bool { return s.Record.Shard == 2 }); i < 0 || shards[i].Err == nil {
			t.Errorf("the merged shard was not refused: %+v", shards)
		}
	})
}
