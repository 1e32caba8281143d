package raftstore

import (
	"context"
	"errors"
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

func TestTransferLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		mustPut(t, g, "a", "1")
		if err := g.TransferLeadership(context.Background(), nodeID(3)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
		g = c.leader(2)
		if g.store.opts.Self != nodeID(3) {
			t.Errorf("node %s leads; want the one named", g.store.opts.Self.Short())
		}
		mustPut(t, g, "a", "2")
		mustGet(t, g, "a", "2")
	})
}

// The successor's disk is slow: it has not applied what was acknowledged last, and shows nothing
// older.
func TestTransferToASlowDiskLosesNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g, slow := c.leader(2), c.nodes[nodeID(3)]
		mustPut(t, g, "a", "1")
		c.agree(2)
		slow.apply.Begin()
		mustPut(t, g, "a", "2")
		if err := g.TransferLeadership(t.Context(), slow.id); err != nil {
			t.Fatal(err)
		}
		defer time.AfterFunc(time.Second, slow.apply.End).Stop()
		c.await("it serves", time.Minute, func() bool { return slow.group(2).Status().Ready })
		mustGet(t, slow.group(2), "a", "2")
	})
}

func TestTransferToOneselfOrNobodyDisturbsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		if err := c.nodes[nodeID(1)].store.Create(context.Background(), []shardmap.Record{record(2, wholeRing, 1)}); err != nil {
			t.Fatal(err)
		}
		g := c.leader(2)
		if err := g.TransferLeadership(context.Background(), nodeID(1)); err != nil {
			t.Errorf("transfer to the leader itself: %v", err)
		}
		if err := g.TransferLeadership(context.Background(), ""); err == nil {
			t.Error("there is nobody to hand it to")
		}
		if now, ok := g.store.Group(2); !ok || now != g || !g.Status().Ready {
			t.Error("the group was restarted or lost its leadership")
		}
		mustPut(t, g, "a", "1")
	})
}

// stickTransferFlag leaves raft as upstream #696 does: it counts a transfer as
// under way that nobody is at. What leads there also leaves a goroutine behind
// that never ends, which no bubble forgives, so the flag itself is set.
func stickTransferFlag(t *testing.T, r *raft.Raft) {
	t.Helper()
	flag := reflect.ValueOf(r).Elem().FieldByName("leaderState").FieldByName("leadershipTransferInProgress")
	if flag.Kind() != reflect.Int32 {
		t.Fatalf("raft keeps its transfer flag elsewhere: %v", flag.Kind())
	}
	atomic.StoreInt32((*int32)(unsafe.Pointer(flag.UnsafeAddr())), 1)
}

func TestTransferFlag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		before := g.raft.LastIndex()
		if set, known := g.transferFlag(); set || !known {
			t.Errorf("of a leader at work: set %t, known %t", set, known)
		}
		if g.raft.LastIndex() != before {
			t.Error("asking wrote to the log")
		}
		stickTransferFlag(t, g.raft)
		if set, known := g.transferFlag(); !set || !known {
			t.Errorf("of a stuck one: set %t, known %t", set, known)
		}
		if err := g.store.restart(g, "test"); err != nil {
			t.Fatal(err)
		}
		if set, known := g.transferFlag(); known {
			t.Errorf("of one that was shut down: set %t, known %t", set, known)
		}
	})
}

// A transfer to a voter that cannot take over is refused before raft hears of it,
// and writes go on while it is waited for.
func TestLive_696_TransfersNeedAFitTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		c.isolate(nodeID(3), true)
		time.Sleep(time.Second)
		for range 3 { // each of these would have stuck
			start := time.Now()
			failed := make(chan error)
			go func() { failed <- g.TransferLeadership(context.Background(), nodeID(3)) }()
			time.Sleep(10 * time.Millisecond)
			mustPut(t, g, "a", "while the target is waited for")
			err := <-failed
			if !errors.Is(err, kverr.Unavailable) || !errors.Is(err, errNobodyFit) {
				t.Errorf("to a node that is cut off: %v", err)
			}
			if took := time.Since(start); took > 6*g.store.opts.ElectionTimeout {
				t.Errorf("that took %v", took)
			}
		}
		mustPut(t, g, "a", "still here")
		if n := g.store.Counters().GroupRestarts; n != 0 || c.leader(2) != g {
			t.Errorf("%d restarts, and the leader may have changed", n)
		}
		if err := g.TransferLeadership(context.Background(), ""); err != nil {
			t.Errorf("to anybody: %v", err)
		}
		if next := c.leader(2, nodeID(1)); next.store.opts.Self != nodeID(2) {
			t.Errorf("node %s leads, which was cut off", next.store.opts.Self)
		}
	})
}

// A target that has just gone away looks fit; raft fails at once, and by the next
// try the target is known to be gone or is back.
func TestTransfer_ToANodeThatJustRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		mustPut(t, g, "a", "1")
		c.nodes[nodeID(3)].crash()
		c.nodes[nodeID(3)].start()
		if err := g.TransferLeadership(context.Background(), nodeID(3)); err != nil {
			t.Fatal(err)
		}
		c.await("node 3 leads", time.Second, func() bool { return c.nodes[nodeID(3)].group(2).Status().Ready })
		if n := g.store.Counters().GroupRestarts; n != 0 {
			t.Errorf("%d restarts in place for it", n)
		}
	})
}
