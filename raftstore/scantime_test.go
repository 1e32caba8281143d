package raftstore

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// One batch locks a key and passes its deadline. The views open before the table of locks knows of it.
func TestEV1_AScanDoesNotHideAKeyWhileItsLockIsApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g, follower := c.leader(2), c.follower(2)
		n := c.nodes[follower.store.opts.Self]
		deadline := mustPut(t, g, "k", "old") + uint64(time.Second.Microseconds())
		mustDo(t, g, state.Op{Kind: state.OpExpire, Key: []byte("k"), Expiry: state.ExpireAt, TTL: deadline}, state.Applied)
		c.agree(2)
		c.isolate(follower.store.opts.Self, true)
		prepare(t, g, 1, putOp("k", "new"))
		time.Sleep(2 * time.Second)
		mustPut(t, g, "other", "v")

		var batch []*raft.Log // Raft might deliver these entries one by one
		for index := follower.applied.Load().index + 1; index <= g.applied.Load().index; index++ {
			entry := new(raft.Log)
			if err := g.log.GetLog(index, entry); err != nil {
				t.Fatal(err)
			}
			batch = append(batch, entry)
		}
		resume := make(chan struct{})
		var applying sync.WaitGroup
		defer applying.Wait()
		defer close(resume)
		n.fail.Hook(func(at failpoint.Name) {
			if at == failpoint.ApplyAfter {
				<-resume
			}
		})
		synctest.Wait()
		applying.Go(func() {
			if applied, err := follower.applySome(batch); err != nil || applied != len(batch) || applied < 2 {
				t.Errorf("applied %d of %d entries: %v", applied, len(batch), err)
			}
		})
		synctest.Wait()

		spec := replica.ReadSpec{Level: replica.Any, Range: &replica.KeyRange{}}
		view := mustView(t, follower, spec)
		defer view.Close()
		if view.ShardTime >= deadline && !view.Locked["k"] {
			t.Error("the view of the shard hides the key")
		}
		ofNode, err := n.store.NodeView(t.Context(), &replica.NodeReadSpec{ReadSpec: spec, Slots: []shardmap.Arc{wholeRing}}, func(*shardmap.Record) bool { return true })
		if err != nil {
			t.Fatal(err)
		}
		defer ofNode.Close()
		if info := ofNode.Info(); info.Parts[0].Now >= deadline && !info.Locked["k"] {
			t.Error("the view of the node hides the key")
		}
	})
}
