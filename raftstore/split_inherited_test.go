package raftstore

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// P6: the old shard's replica is stopped while it applies the split, and has given up its
// newest changes by then. Who watches the new shard is told so.
func TestP6_AWatchMissesNothingOfAShardThatStopsInASplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.create(record(2, wholeRing, 1))
		g, n, key := c.leader(2), c.nodes[nodeID(1)], keyIn(upper)
		seen := mustPut(t, g, key, "1")
		last := mustPut(t, g, key, "2")
		synctest.Wait() // The put is answered while it is still being applied.
		n.apply.Begin()
		rec := g.Record()
		ended := make(chan error, 2)
		go func() { ended <- g.Split(t.Context(), rec, childOf(rec, 3, half)) }()
		c.await("the split waits to be applied", time.Minute, func() bool { return g.applying.Load() })
		go func() { ended <- n.store.restart(g, "a test") }()
		synctest.Wait()
		n.apply.End()
		<-ended
		<-ended
		w, err := c.leader(3).Watch(t.Context(), seen, false)
		if err == nil {
			_, err = w.Take(1)
		}
		if kverr.KindOf(err) != kverr.Compacted {
			t.Errorf("a watch after version %d of %d: %v", seen, last, err)
		}
	})
}

// T1: nothing was written for a while, and the wall clocks have been put back. Both parts go
// on from the time that the shard's leader has shown.
func TestT1_TimeGoesOnAfterASplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		for _, n := range c.nodes {
			n.wall = time.Hour
		}
		c.create(record(2, wholeRing, 1, 2, 3))
		mustPut(t, c.leader(2), "a", "1")
		c.agree(2)
		for _, n := range c.nodes {
			n.wall = 0
		}
		time.Sleep(10 * time.Minute)
		old := c.leader(2)
		shown := old.shardNow()
		c.split(2, 3, half)
		if now := c.leader(3).shardNow(); now < shown {
			t.Errorf("the new shard is %v behind", time.Duration(shown-now)*time.Microsecond)
		}
		c.isolate(old.store.opts.Self, true)
		if now := c.leader(2, old.store.opts.Self).shardNow(); now < shown {
			t.Errorf("the old shard's next leader is %v behind", time.Duration(shown-now)*time.Microsecond)
		}
	})
}

// The new shard's replica has been removed, and another one is here, before anybody came to
// start the first.
func TestALateStartOfASplitLeavesOthersAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		c.split(2, 3, half)
		n, child := c.nodes[nodeID(3)], c.leader(3).Record()
		c.await("its replica is here", time.Minute, func() bool { _, here := n.store.Group(3); return here })
		made := n.group(2).Lineage()
		first, _ := child.On(n.id)
		if err := n.store.Retire(t.Context(), 3, first.ID); err != nil {
			t.Fatal(err)
		}
		child.Replicas = child.Replicas[:0:0]
		for _, r := range made.Child.Replicas {
			if r.Node != n.id {
				child.Replicas = append(child.Replicas, r)
			}
		}
		if err := n.store.CreateBlank(t.Context(), child, first.ID+50); err != nil {
			t.Fatal(err)
		}
		n.store.startChild(n.group(2), made, nil)
		rec, found, err := state.ReadRecord(statedb.Read(n.store.state), half)
		if member, _ := rec.On(n.id); err != nil || !found || member.ID != first.ID+50 {
			t.Error("the other replica's data is gone:", fmt.Sprint(rec, found, err))
		}
	})
}

// The parent leaves the node after it has applied a split, and before the child's replica is started.
func TestASplitOffIsKeptWhenItsParentLeavesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		n := c.nodes[nodeID(3)]
		if c.leader(2).store == n.store {
			n = c.nodes[nodeID(2)]
		}
		parent := n.group(2)
		release, err := n.store.lifecycleTurn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		retired := make(chan error)
		go func() { retired <- n.store.Retire(t.Context(), 2, parent.replica) }()
		synctest.Wait() // the retirement is first in line
		c.split(2, 3, half)
		c.await("the split is applied here", time.Minute, func() bool { return parent.Lineage().Child.Shard == 3 })
		release()
		if err := <-retired; err != nil {
			t.Fatal(err)
		}
		c.await("the child runs here", time.Minute, func() bool { _, here := n.store.Group(3); return here })
		if _, durable, err := n.store.durableApplied(3, half); err != nil || !durable {
			t.Errorf("the child depends on a log that is gone: durable %t, %v", durable, err)
		}
		if err := n.store.CreateBlank(t.Context(), withoutNode(parent.Record(), n.id), parent.replica+50); err != nil {
			t.Errorf("a new replica of the parent: %v", err)
		}
	})
}

func withoutNode(rec shardmap.Record, node shardmap.NodeID) shardmap.Record {
	rec.Replicas = slices.DeleteFunc(slices.Clone(rec.Replicas), func(r shardmap.Replica) bool { return r.Node == node })
	return rec
}
