package store

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestStoreWritesAndReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		start := time.Now()
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		if took := time.Since(start); took > 900*time.Millisecond {
			t.Errorf("a new shard waited %v for its leader; its first replica should have campaigned at once", took)
		}
		if g.Node() != storetest.NodeID(1) {
			t.Errorf("node %s leads; placement wanted the first replica's", g.Node().Short())
		}
		v1 := storetest.MustPut(t, g, "a", "1")
		v2 := storetest.MustPut(t, g, "a", "2")
		if v2 <= v1 {
			t.Errorf("versions %d, %d do not rise", v1, v2)
		}
		storetest.MustGet(t, g, "a", "2")
		if v, err := storetest.Get(g, "missing"); err != nil || v.Found {
			t.Errorf("missing key: %+v, %v", v, err)
		}
	})
}

func TestStoreSurvivesPowerCutOfAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		for i := range 50 {
			storetest.MustPut(t, g, fmt.Sprint("k", i), fmt.Sprint("v", i))
		}
		for _, n := range c.Nodes {
			n.Crash()
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		g = c.Leader(2)
		for i := range 50 {
			storetest.MustGet(t, g, fmt.Sprint("k", i), fmt.Sprint("v", i))
		}
	})
}

func TestStoreRefusesWithoutQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		for id := range c.Nodes {
			c.Isolate(id, true)
		}
		start := time.Now()
		_, err := storetest.Put(g, "a", "2")
		if kverr.KindOf(err) != kverr.OutcomeUnknown {
			t.Errorf("a write proposed without a quorum: %v; want outcome unknown", err)
		}
		if took := time.Since(start); took > 3*time.Second {
			t.Errorf("its caller waited %v", took)
		}
		time.Sleep(3 * time.Second)
		start = time.Now()
		_, err = storetest.Put(g, "a", "3")
		if !errors.Is(err, kverr.Unavailable) {
			t.Errorf("later write: %v; want unavailable", err)
		}
		t.Log(err)
		if took := time.Since(start); took > 0 {
			t.Errorf("a shard without quorum kept its caller for %v", took)
		}
		for id := range c.Nodes {
			c.Isolate(id, false)
		}
		storetest.MustPut(t, c.Leader(2), "a", "4")
	})
}

// A deposed leader must not answer a read from before its successor's writes,
// however long its own lease lasts (S4 is why VerifyLeader is not used).
func TestR3_IsolatedLeaderServesNoStaleRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		old := c.Leader(2)
		storetest.MustPut(t, old, "a", "1")
		self := old.Node()
		c.Isolate(self, true)
		done := make(chan struct{})
		go func() {
			defer close(done)
			next := c.Leader(2, self)
			storetest.MustPut(t, next, "a", "2")
		}()
		// Readers at the old leader all through the change of leaders.
		for range 400 {
			select {
			case <-done:
				if v, err := storetest.Get(old, "a"); err == nil && string(v.Data) == "1" {
					t.Fatal("the old leader served the old value after the new one was acknowledged")
				}
			default:
				ch := make(chan struct{})
				old.Get(&replica.Read{Keys: [][]byte{[]byte("a")}, Deadline: time.Now().Add(10 * time.Millisecond),
					Done: func(_ []replica.Value, _ uint64, err error) {
						if err == nil {
							t.Error("an isolated leader served a read")
						}
						close(ch)
					}})
				<-ch
				time.Sleep(10 * time.Millisecond)
			}
		}
		<-done
		c.Isolate(self, false)
		storetest.MustGet(t, c.Leader(2), "a", "2")
	})
}

// A leader cut off from everything but its ReadIndex rounds learns of no later
// term by itself. VerifyLeader would count old acks here; ours asks for the term.
func TestS4_ADeposedLeaderThatCanStillAskServesNoStaleRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		for _, n := range c.Nodes { // a paused or slow-clocked leader: its lease outlasts the others' election timeouts
			if n.ID != storetest.NodeID(1) {
				continue
			}
			n.Stop()
			n.Tune = func(o *raftstore.Options) { o.ElectionTimeout = 30 * time.Second }
			n.Start()
		}
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		old := c.Leader(2)
		if old.Node() != storetest.NodeID(1) {
			t.Fatal("the test needs node 1 to lead")
		}
		storetest.MustPut(t, old, "a", "1")
		c.DropAllButRounds(storetest.NodeID(1))
		storetest.MustPut(t, c.Leader(2, storetest.NodeID(1)), "a", "2")
		if !old.Status().Ready {
			t.Fatal("the old leader has noticed; the scenario proves nothing")
		}
		ch := make(chan error, 1)
		old.Get(&replica.Read{Keys: [][]byte{[]byte("a")}, Deadline: time.Now().Add(3 * time.Second),
			Done: func(_ []replica.Value, _ uint64, err error) { ch <- err }})
		if err := <-ch; err == nil {
			t.Error("a deposed leader served a read")
		}
	})
}

func TestReplicaHashesAgree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, shardmap.Arc{From: 0, To: 8000}, 1, 2, 3), storetest.Record(3, shardmap.Arc{From: 8000, To: shardmap.Slots}, 2, 3, 1))
		for i := range 100 {
			shard := shardmap.ShardID(2)
			key := fmt.Sprint("k", i)
			if shardmap.SlotOf([]byte(key)) >= 8000 {
				shard = 3
			}
			storetest.MustPut(t, c.Leader(shard), key, "v")
		}
		time.Sleep(2 * time.Second) // the last commit index reaches the followers
		for _, shard := range []shardmap.ShardID{2, 3} {
			seen := make(map[[2]uint64]bool)
			for _, n := range c.Nodes {
				g, _ := n.Store.Group(shard)
				index, hash, err := g.Applied().Hash()
				if err != nil {
					t.Fatal(err)
				}
				seen[[2]uint64{index, hash}] = true
			}
			if len(seen) != 1 {
				t.Errorf("shard %d: replicas differ: %v", shard, seen)
			}
		}
	})
}
