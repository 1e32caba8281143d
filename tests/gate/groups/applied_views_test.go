package groups

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/grouptest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

// A view that is opened between a commit and its publication has the new value, and must not pass
// for the old index: the row cache would keep it there, and a split could go unnoticed.
func TestCachedRowsComeFromAViewThatKnowsItsIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		defer c.Stop()
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		storetest.MustPut(t, g, "k", "old")
		before := g.Applied().Mark()
		var seen state.AppliedState
		c.Nodes[storetest.NodeID(1)].Fail.Hook(func(at failpoint.Name) {
			if at != failpoint.ApplyAfter {
				return
			}
			l, err := g.Applied().OpenPoint()
			if err != nil {
				t.Error(err)
				return
			}
			defer l.Close()
			seen = l.Position
		})
		storetest.MustPut(t, g, "k", "new")
		synctest.Wait()
		after := g.Applied().Current()
		if seen.Index != after.Index || seen.LastVersion != after.Version {
			t.Errorf("a view of index %d, version %d passed for %d, %d", after.Index, after.Version, seen.Index, seen.LastVersion)
		}
		if before.Unchanged() || !g.Applied().Mark().Unchanged() {
			t.Errorf("a view is at the replaced state: %t, at the current one: %t", before.Unchanged(), g.Applied().Mark().Unchanged())
		}
	})
}

// P9: views are counted, given up when nobody uses them, and closed with the group
// and with the store.
func TestP9_ViewsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		n := c.Nodes[storetest.NodeID(1)]
		n.Stop()
		n.Tune = func(o *raftstore.Options) { o.MaxViews = 3 }
		n.Listen()
		n.Start()
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		var open []*group.View
		for range 3 {
			open = append(open, storetest.MustView(t, g, replica.ReadSpec{}))
		}
		_, err := g.View(context.Background(), replica.ReadSpec{Level: replica.Any})
		if kverr.KindOf(err) != kverr.Overloaded {
			t.Errorf("a fourth view: %v", err)
		}
		open[0].Close()
		open[0].Close()
		again, opened := storetest.MustView(t, g, replica.ReadSpec{}), time.Now()
		for range 4 {
			time.Sleep(applied.ViewIdle * 3 / 4)
			storetest.MustList(t, again, "a=1 ")
		}
		for _, v := range open[1:] {
			if _, err := storetest.List(v, scan.BySlot); kverr.KindOf(err) != kverr.Unavailable {
				t.Errorf("a view that lay unused: %v", err)
			}
		}
		if _, err := storetest.List(open[0], scan.BySlot); kverr.KindOf(err) != kverr.Closed {
			t.Errorf("a closed view: %v", err)
		}
		for time.Since(opened) < applied.ViewAge+time.Second {
			time.Sleep(time.Second)
			_, err = storetest.List(again, scan.BySlot)
		}
		if kverr.KindOf(err) != kverr.Unavailable || n.Store.Counters().Views != 0 {
			t.Errorf("a view used for %s: %v; %d are open", applied.ViewAge, err, n.Store.Counters().Views)
		}

		last := storetest.MustView(t, g, replica.ReadSpec{})
		if err := n.Store.Restart(g, "test"); err != nil {
			t.Fatal(err)
		}
		if _, err := storetest.List(last, scan.BySlot); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("a view of a group that was restarted: %v", err)
		}
		last = storetest.MustView(t, c.Leader(2), replica.ReadSpec{})
		n.Stop()
		if _, err := storetest.List(last, scan.BySlot); kverr.KindOf(err) == kverr.None {
			t.Errorf("a view of a stopped store: %v", err)
		}
	})
}

// A view may be on its way when the store stops.
func TestP9_NoViewIsAdmittedAfterAStop(t *testing.T) {
	views := applied.NewViews(nil, grouptest.Logger, 1, nil)
	views.Close()
	if err := views.Open(new(applied.Pin), 2, nil, func(*applied.Iterators) error { return nil }); kverr.KindOf(err) != kverr.Closed {
		t.Errorf("got %v, want Closed", err)
	}
}
