package store

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// P6: the old shard's replica is stopped while it applies the split, and has given up its
// newest changes by then. Who watches the new shard is told so.
func TestP6_AWatchMissesNothingOfAShardThatStopsInASplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g, n, key := c.Leader(2), c.Nodes[storetest.NodeID(1)], storetest.KeyIn(storetest.Upper)
		seen := storetest.MustPut(t, g, key, "1")
		last := storetest.MustPut(t, g, key, "2")
		synctest.Wait() // The put is answered while it is still being applied.
		n.Apply.Begin()
		rec := g.Record()
		ended := make(chan error, 2)
		go func() { ended <- g.Split(t.Context(), rec, storetest.ChildOf(rec, 3, storetest.Half)) }()
		c.Await("the split waits to be applied", time.Minute, func() bool { return g.Applying() })
		go func() { ended <- n.Store.Restart(g, "a test") }()
		synctest.Wait()
		n.Apply.End()
		<-ended
		<-ended
		w, err := c.Leader(3).Watch(t.Context(), seen, false)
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
		c := storetest.NewCluster(t, 3)
		for _, n := range c.Nodes {
			n.Wall = time.Hour
		}
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		storetest.MustPut(t, c.Leader(2), "a", "1")
		c.Agree(2)
		for _, n := range c.Nodes {
			n.Wall = 0
		}
		time.Sleep(10 * time.Minute)
		old := c.Leader(2)
		shown := old.Role().ShardNow()
		c.Split(2, 3, storetest.Half)
		if now := c.Leader(3).Role().ShardNow(); now < shown {
			t.Errorf("the new shard is %v behind", time.Duration(shown-now)*time.Microsecond)
		}
		c.Isolate(old.Node(), true)
		if now := c.Leader(2, old.Node()).Role().ShardNow(); now < shown {
			t.Errorf("the old shard's next leader is %v behind", time.Duration(shown-now)*time.Microsecond)
		}
	})
}

// The new shard's replica has been removed, and another one is here, before anybody came to
// start the first.
func TestALateStartOfASplitLeavesOthersAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		c.Split(2, 3, storetest.Half)
		n, child := c.Nodes[storetest.NodeID(3)], c.Leader(3).Record()
		c.Await("its replica is here", time.Minute, func() bool { _, here := n.Store.Group(3); return here })
		made := n.Group(2).Lineage()
		first, _ := child.On(n.ID)
		if err := n.Store.Retire(t.Context(), 3, first.ID); err != nil {
			t.Fatal(err)
		}
		child.Replicas = child.Replicas[:0:0]
		for _, r := range made.Child.Replicas {
			if r.Node != n.ID {
				child.Replicas = append(child.Replicas, r)
			}
		}
		if err := n.Store.CreateBlank(t.Context(), child, first.ID+50); err != nil {
			t.Fatal(err)
		}
		n.Store.TestHooks().Host().StartChild(n.Group(2), made, nil)
		rec, found, err := state.ReadRecord(statedb.Read(n.Store.Engine().State()), storetest.Half)
		if member, _ := rec.On(n.ID); err != nil || !found || member.ID != first.ID+50 {
			t.Error("the other replica's data is gone:", fmt.Sprint(rec, found, err))
		}
	})
}

// The parent leaves the node after it has applied a split, and before the child's replica is started.
func TestASplitOffIsKeptWhenItsParentLeavesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		n := c.Nodes[storetest.NodeID(3)]
		if storetest.StoreOf(c.Leader(2)) == n.Store {
			n = c.Nodes[storetest.NodeID(2)]
		}
		parent := n.Group(2)
		release, err := n.Store.TestHooks().LifecycleTurn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		retired := make(chan error)
		go func() { retired <- n.Store.Retire(t.Context(), 2, parent.Replica()) }()
		synctest.Wait() // the retirement is first in line
		c.Split(2, 3, storetest.Half)
		c.Await("the split is applied here", time.Minute, func() bool { return parent.Lineage().Child.Shard == 3 })
		release()
		if err := <-retired; err != nil {
			t.Fatal(err)
		}
		c.Await("the child runs here", time.Minute, func() bool { _, here := n.Store.Group(3); return here })
		if _, durable, err := n.Store.Engine().DurableApplied(3, storetest.Half); err != nil || !durable {
			t.Errorf("the child depends on a log that is gone: durable %t, %v", durable, err)
		}
		if err := n.Store.CreateBlank(t.Context(), withoutNode(parent.Record(), n.ID), parent.Replica()+50); err != nil {
			t.Errorf("a new replica of the parent: %v", err)
		}
	})
}

func withoutNode(rec shardmap.Record, node shardmap.NodeID) shardmap.Record {
	rec.Replicas = slices.DeleteFunc(slices.Clone(rec.Replicas), func(r shardmap.Replica) bool { return r.Node == node })
	return rec
}
