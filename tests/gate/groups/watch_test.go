package groups

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// takeAll takes what there is.
func takeAll(t *testing.T, w *group.Watch) string {
	t.Helper()
	out := ""
	for {
		parts, err := w.Take(1)
		if err != nil {
			t.Fatal(err)
		}
		if len(parts) == 0 {
			return out
		}
		for _, p := range parts {
			for _, c := range p {
				out += fmt.Sprintf("%s=%s ", c.Key, c.Value)
			}
		}
	}
}

func TestWatchShowsWhatIsApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		first := storetest.MustPut(t, g, "a", "1")
		storetest.MustPut(t, g, "b", "2")
		w := storetest.MustWatch(t, g, first, false)
		all, now := storetest.MustWatch(t, g, 0, false), storetest.MustWatch(t, g, 0, true)
		last := storetest.MustPut(t, g, "c", "3")
		for name, tc := range map[string]struct {
			w    *group.Watch
			want string
		}{
			"from a version": {w, "b=2 c=3 "}, "from the beginning": {all, "a=1 b=2 c=3 "}, "from now": {now, "c=3 "},
		} {
			if got := takeAll(t, tc.w); got != tc.want || tc.w.UpTo() != last {
				t.Errorf("%s: %q up to %d; want %q up to %d", name, got, tc.w.UpTo(), tc.want, last)
			}
		}
		c.Agree(2)
		if got := takeAll(t, storetest.MustWatch(t, c.Follower(2), first, false)); got != "b=2 c=3 " {
			t.Errorf("on a follower: %q", got)
		}
		if _, err := g.Watch(context.Background(), last+1, false); kverr.KindOf(err) != kverr.Invalid {
			t.Errorf("a version that was never given out: %v", err)
		}
		ready := w.Ready()
		select {
		case <-ready:
			t.Error("ready without a change")
		default:
		}
		storetest.MustPut(t, g, "d", "4")
		<-ready
		if err := <-w.Confirm(0, time.Second); err != nil {
			t.Errorf("a leader does not know how far it is: %v", err)
		}
	})
}

// A replica remembers from its start on, from a restart in place on, and from an
// installed snapshot on; whoever needs more is told so, and so is who watched.
func TestWatchFloors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		n := c.Nodes[storetest.NodeID(1)]
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		before := storetest.MustPut(t, g, "a", "1")
		storetest.MustPut(t, g, "b", "1")
		w := storetest.MustWatch(t, g, before, false)
		if err := n.Store.Restart(g, "test"); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Take(1); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("a watch of a group that was restarted: %v", err)
		}
		g = c.Leader(2)
		if _, err := g.Watch(context.Background(), before, false); kverr.KindOf(err) != kverr.Compacted {
			t.Errorf("after a restart in place: %v", err)
		}
		last := storetest.MustPut(t, g, "c", "1")
		storetest.MustWatch(t, g, last, false)
		n.Stop()
		n.Listen()
		n.Start()
		g = c.Leader(2)
		if _, err := g.Watch(context.Background(), before, false); kverr.KindOf(err) != kverr.Compacted {
			t.Errorf("after a restart: %v", err)
		}
		if got := takeAll(t, storetest.MustWatch(t, g, last, false)); got != "" {
			t.Errorf("after the last version before a restart there is %q", got)
		}

		w = storetest.MustWatch(t, g, last, false)
		g.Changes().Reset(last + 100) // as reload does
		if _, err := w.Take(1); kverr.KindOf(err) != kverr.Compacted {
			t.Errorf("a watch across an installed snapshot: %v", err)
		}
	})
}

// P9: a change buffer keeps to its share of the node's bound, which falls when there are
// more.
func TestP9_ChangeBuffersShareTheNodesBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		n := c.Nodes[storetest.NodeID(1)]
		n.Stop()
		n.Tune = func(o *raftstore.Options) { o.MaxWatchBytes, o.WatchBytesPerShard = 20000, 15000 }
		n.Listen()
		n.Start()
		c.Create(storetest.Record(2, shardmap.Arc{From: 0, To: 8000}, 1))
		g := c.Leader(2)
		key := storetest.KeyIn(g.Record().Arc)
		for range 100 {
			storetest.MustPut(t, g, key, string(make([]byte, 500)))
		}
		held := func() int64 { b, _, _ := g.Changes().Size(); return b }
		if held() > 16000 || held() < 13000 {
			t.Errorf("a buffer of 15000 bytes holds %d", held())
		}
		c.Create(storetest.Record(3, shardmap.Arc{From: 8000, To: 16000}, 1))
		if held() > 11000 || held() < 8000 {
			t.Errorf("half of 20000 bytes are %d", held())
		}
	})
}

func TestP6_AnInstalledSnapshotIsAGapThatIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.WithTinyLogs(t)
		g := c.Leader(2)
		last := storetest.MustPut(t, g, "a", "1")
		c.Agree(2)
		behind := c.Nodes[storetest.NodeID(3)]
		w := storetest.MustWatch(t, behind.Group(2), last, false)
		c.Isolate(behind.ID, true)
		storetest.Fill(t, g, "k", 400)
		storetest.CutLogs(c, g, 100)
		c.Isolate(behind.ID, false)
		c.Await("the snapshot is told", time.Minute, func() bool { _, err := w.Take(1); return kverr.KindOf(err) == kverr.Compacted })
		c.Agree(2)
		synctest.Wait() // The sender counts the snapshot only when the answer has arrived.
		if storetest.StoreOf(c.Leader(2)).Options().Network.Stats().SnapshotsSent == 0 {
			t.Error("it caught up without a snapshot: the test shows nothing")
		}
		_, floor, _ := behind.Group(2).Changes().Size()
		if floor <= last {
			t.Errorf("after the snapshot it remembers from %d on; it was at %d before", floor, last)
		}
		again := storetest.MustWatch(t, behind.Group(2), floor, false)
		takeAll(t, again)
		storetest.MustPut(t, c.Leader(2), "b", "2")
		c.Agree(2)
		if got := takeAll(t, again); got != "b=2 " {
			t.Errorf("after the snapshot a watch shows %q", got)
		}
	})
}

// A replica that is stopping ends its change buffer first, and may still apply entries after that.
func TestAStoppingReplicaDoesNotCallAValidTokenCorrupt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		g.Changes().End(kverr.New(kverr.Closed, "stopping"))
		storetest.MustPut(t, g, "k", "v")
		if _, err := g.Watch(t.Context(), g.Applied().Current().Version, false); kverr.KindOf(err) != kverr.Closed {
			t.Errorf("got %v, want an error after which the client tries another replica", err)
		}
	})
}
