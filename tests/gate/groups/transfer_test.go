package groups

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestTransferLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		if err := g.TransferLeadership(context.Background(), storetest.NodeID(3)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
		g = c.Leader(2)
		if g.Node() != storetest.NodeID(3) {
			t.Errorf("node %s leads; want the one named", g.Node().Short())
		}
		storetest.MustPut(t, g, "a", "2")
		storetest.MustGet(t, g, "a", "2")
	})
}

// The successor's disk is slow: it has not applied what was acknowledged last, and shows nothing
// older.
func TestTransferToASlowDiskLosesNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g, slow := c.Leader(2), c.Nodes[storetest.NodeID(3)]
		storetest.MustPut(t, g, "a", "1")
		c.Agree(2)
		slow.Apply.Begin()
		storetest.MustPut(t, g, "a", "2")
		if err := g.TransferLeadership(t.Context(), slow.ID); err != nil {
			t.Fatal(err)
		}
		defer time.AfterFunc(time.Second, slow.Apply.End).Stop()
		c.Await("it serves", time.Minute, func() bool { return slow.Group(2).Status().Ready })
		storetest.MustGet(t, slow.Group(2), "a", "2")
	})
}

func TestTransferToOneselfOrNobodyDisturbsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		if err := c.Nodes[storetest.NodeID(1)].Store.Create(context.Background(), []shardmap.Record{storetest.Record(2, storetest.WholeRing, 1)}); err != nil {
			t.Fatal(err)
		}
		g := c.Leader(2)
		if err := g.TransferLeadership(context.Background(), storetest.NodeID(1)); err != nil {
			t.Errorf("transfer to the leader itself: %v", err)
		}
		if err := g.TransferLeadership(context.Background(), ""); err == nil {
			t.Error("there is nobody to hand it to")
		}
		if now, ok := storetest.StoreOf(g).Group(2); !ok || now != g || !g.Status().Ready {
			t.Error("the group was restarted or lost its leadership")
		}
		storetest.MustPut(t, g, "a", "1")
	})
}

func TestTransferFlag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		before := g.Role().Raft().LastIndex()
		if set, known := g.Role().TransferFlag(); set || !known {
			t.Errorf("of a leader at work: set %t, known %t", set, known)
		}
		if g.Role().Raft().LastIndex() != before {
			t.Error("asking wrote to the log")
		}
		storetest.StickTransferFlag(t, g.Role().Raft())
		if set, known := g.Role().TransferFlag(); !set || !known {
			t.Errorf("of a stuck one: set %t, known %t", set, known)
		}
		if err := storetest.StoreOf(g).Restart(g, "test"); err != nil {
			t.Fatal(err)
		}
		if set, known := g.Role().TransferFlag(); known {
			t.Errorf("of one that was shut down: set %t, known %t", set, known)
		}
	})
}

// A transfer to a voter that cannot take over is refused before raft hears of it,
// and writes go on while it is waited for.
func TestLive_696_TransfersNeedAFitTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		c.Isolate(storetest.NodeID(3), true)
		time.Sleep(time.Second)
		for range 3 { // each of these would have stuck
			start := time.Now()
			failed := make(chan error)
			go func() { failed <- g.TransferLeadership(context.Background(), storetest.NodeID(3)) }()
			time.Sleep(10 * time.Millisecond)
			storetest.MustPut(t, g, "a", "while the target is waited for")
			err := <-failed
			if !errors.Is(err, kverr.Unavailable) || !errors.Is(err, role.ErrNobodyFit) {
				t.Errorf("to a node that is cut off: %v", err)
			}
			if took := time.Since(start); took > 6*storetest.StoreOf(g).Options().ElectionTimeout {
				t.Errorf("that took %v", took)
			}
		}
		storetest.MustPut(t, g, "a", "still here")
		if n := storetest.StoreOf(g).Counters().GroupRestarts; n != 0 || c.Leader(2) != g {
			t.Errorf("%d restarts, and the leader may have changed", n)
		}
		if err := g.TransferLeadership(context.Background(), ""); err != nil {
			t.Errorf("to anybody: %v", err)
		}
		if next := c.Leader(2, storetest.NodeID(1)); next.Node() != storetest.NodeID(2) {
			t.Errorf("node %s leads, which was cut off", next.Node())
		}
	})
}

// A target that has just gone away looks fit; raft fails at once, and by the next
// try the target is known to be gone or is back.
func TestTransfer_ToANodeThatJustRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		c.Nodes[storetest.NodeID(3)].Crash()
		c.Nodes[storetest.NodeID(3)].Start()
		if err := g.TransferLeadership(context.Background(), storetest.NodeID(3)); err != nil {
			t.Fatal(err)
		}
		c.Await("node 3 leads", time.Second, func() bool { return c.Nodes[storetest.NodeID(3)].Group(2).Status().Ready })
		if n := storetest.StoreOf(g).Counters().GroupRestarts; n != 0 {
			t.Errorf("%d restarts in place for it", n)
		}
	})
}

// A successor that reaches only the leader cannot win its election. A leader that is then elected
// again must not choose the same successor forever, because each attempt interrupts the shard.
func TestP11_AReelectedLeaderChoosesAnotherMember(t *testing.T) {
	t.Run("ordinary voters", func(t *testing.T) { wantSuccessorsInTurn(t, false) })
	t.Run("cordoned voters", func(t *testing.T) { wantSuccessorsInTurn(t, true) })
}

func wantSuccessorsInTurn(t *testing.T, cordoned bool) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 4)
		for _, n := range c.All() {
			n.Stop()
			n.Listen()
			n.Tune = func(o *raftstore.Options) { o.Cordoned = func(shardmap.NodeID) bool { return cordoned } }
			n.Start()
		}
		c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2, 3, 4))
		leaving := c.Leader(2)
		chosen := make(map[shardmap.NodeID]bool)
		for range 3 {
			c.Agree(2)
			if err := leaving.TransferLeadership(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
			successor := c.Leader(2, leaving.Node())
			chosen[successor.Node()] = true
			if err := successor.TransferLeadership(t.Context(), leaving.Node()); err != nil {
				t.Fatal(err)
			}
			c.Await("the first leader to lead again", time.Minute, func() bool { return leaving.Status().Ready })
		}
		if len(chosen) != 3 {
			t.Errorf("three transfers went to %d different voters", len(chosen))
		}
	})
}
