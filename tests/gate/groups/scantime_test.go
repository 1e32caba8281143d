package groups

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/txn/holds"
	"github.com/ringfort/ringfort/shardmap"
)

// One batch locks a key and passes its deadline. The views open before the table of locks knows of it.
func TestEV1_AScanDoesNotHideAKeyWhileItsLockIsApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g, follower := c.Leader(2), c.Follower(2)
		n := c.Nodes[follower.Node()]
		deadline := storetest.MustPut(t, g, "k", "old") + uint64(time.Second.Microseconds())
		storetest.MustDo(t, g, state.Op{Kind: state.OpExpire, Key: []byte("k"), Expiry: state.ExpireAt, TTL: deadline}, state.Applied)
		c.Agree(2)
		c.Isolate(follower.Node(), true)
		storetest.Prepare(t, g, 1, storetest.PutOp("k", "new"))
		time.Sleep(2 * time.Second)
		storetest.MustPut(t, g, "other", "v")

		var batch []*raft.Log // Raft might deliver these entries one by one
		for index := follower.Applied().Current().Index + 1; index <= g.Applied().Current().Index; index++ {
			entry := new(raft.Log)
			if err := g.Log().GetLog(index, entry); err != nil {
				t.Fatal(err)
			}
			batch = append(batch, entry)
		}
		resume := make(chan struct{})
		var applying sync.WaitGroup
		defer applying.Wait()
		defer close(resume)
		n.Fail.Hook(func(at failpoint.Name) {
			if at == failpoint.ApplyAfter {
				<-resume
			}
		})
		synctest.Wait()
		applying.Go(func() {
			if applied, err := follower.ApplySome(batch); err != nil || applied != len(batch) || applied < 2 {
				t.Errorf("applied %d of %d entries: %v", applied, len(batch), err)
			}
		})
		synctest.Wait()

		spec := replica.ReadSpec{Level: replica.Any, Range: &replica.KeyRange{}}
		view := storetest.MustView(t, follower, spec)
		defer view.Close()
		if view.ShardTime >= deadline && !view.Locked["k"] {
			t.Error("the view of the shard hides the key")
		}
		ofNode, err := n.Store.Scans().NodeView(t.Context(), &replica.NodeReadSpec{ReadSpec: spec, Slots: []shardmap.Arc{storetest.WholeRing}}, func(*shardmap.Record) bool { return true })
		if err != nil {
			t.Fatal(err)
		}
		defer ofNode.Close()
		if info := ofNode.Info(); info.Parts[0].Now >= deadline && !info.Locked["k"] {
			t.Error("the view of the node hides the key")
		}
	})
}

// Only the next leader has the hold, as after a lost message.
func TestEV1_AHoldDoesNotSetTheScanTimeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g, next := c.Leader(2), c.Follower(2)
		request := holds.NewRequest("", 1, []keyrange.Range{{Slots: storetest.WholeRing}})
		request.DelaysExpiration = true
		hold, err := next.Locks().Holds().Place(request)
		if err != nil {
			t.Fatal(err)
		}
		defer hold.Release()
		time.Sleep(100 * time.Millisecond)
		before := g.Writes().ScanTime()
		if err := g.TransferLeadership(t.Context(), next.Node()); err != nil {
			t.Fatal(err)
		}
		after := c.Leader(2).Writes().ScanTime()
		if delay := next.Locks().Holds().ExpirationDelay(storetest.WholeRing); delay == 0 {
			t.Fatal("the hold has ended too early")
		}
		if after < before {
			t.Errorf("the scan time has gone back by %d µs", before-after)
		}
	})
}
