package store

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// splitHistory is three files: one from before a split, and one each of shards 2 and 3.
type splitHistory struct {
	node        *storetest.Node
	left, right *group.Group
	spans       map[string]history.Span
}

func newSplitHistory(t *testing.T) *splitHistory {
	c, n := storetest.NewRecordingNode(t)
	h := &splitHistory{node: n, spans: make(map[string]history.Span)}
	write := func(name string, g *group.Group) *group.Group {
		h.spans[name] = history.Span{Slots: g.Record().Arc, UpTo: storetest.MustPut(t, g, storetest.KeyIn(g.Record().Arc), name)}
		return g
	}
	write("both", c.Leader(2))
	c.Split(2, 3, 8000)
	h.left, h.right = write("left", c.Leader(2)), write("right", c.Leader(3))
	if err := n.Store.Engine().Flush(); err != nil {
		t.Fatal(err)
	}
	return h
}

func (h *splitHistory) want(t *testing.T, kept ...string) {
	t.Helper()
	for name, span := range h.spans {
		if _, found := h.node.Store.Engine().History().Newest(span); found != slices.Contains(kept, name) {
			t.Errorf("file %q exists: %t, want only %q", name, found, kept)
		}
	}
}

func TestHF5_FilesGoWithTheirReplica(t *testing.T) {
	mark := func(s *raftstore.Store, g *group.Group) error {
		return s.TestHooks().QuarantineReplica(raftstore.Quarantined{Shard: g.Shard(), Replica: g.Replica(), Reason: "damaged"})
	}
	retire := func(s *raftstore.Store, g *group.Group) error {
		return s.Retire(s.Engine().Context(), g.Shard(), g.Replica())
	}
	for name, test := range map[string]struct {
		end         func(*raftstore.Store, *group.Group) error
		interrupted bool
		kept        []string
	}{
		"removed": {end: retire, kept: []string{"both", "left"}},
		"crash after the tombstone": {interrupted: true, kept: []string{"both", "left"}, end: func(s *raftstore.Store, g *group.Group) error {
			return s.Engine().Log().Retire(uint64(g.Shard()), uint64(g.Replica()))
		}},
		"quarantined": {kept: []string{"left"}, end: func(s *raftstore.Store, g *group.Group) error {
			s.Quarantine(g, errors.New("damaged"))
			return nil
		}},
		"crash after the mark": {end: mark, interrupted: true, kept: []string{"left"}},
		"removed after a failed deletion": {kept: []string{"left"}, end: func(s *raftstore.Store, g *group.Group) error {
			return errors.Join(mark(s, g), retire(s, g))
		}},
		"set aside": {kept: []string{"left"}, end: func(s *raftstore.Store, g *group.Group) error {
			return s.SetAside(s.Engine().Context(), g.Record(), g.Replica(), "given up")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newSplitHistory(t)
				if err := test.end(h.node.Store, h.right); err != nil {
					t.Fatal(err)
				}
				if !test.interrupted {
					h.want(t, test.kept...)
				}
				h.node.Crash()
				h.node.Start()
				h.want(t, test.kept...)
			})
		})
	}
}

func TestHF3_ARollbackLeavesAGapInTheFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := storetest.NewRecordingNode(t)
		storetest.MustPut(t, c.Leader(2), "k", "in the image")
		n.Store.Engine().History().Sync()
		time.Sleep(time.Minute)
		lost := n.Store.Options().Clock.WallMicros() // the version of a write after the image
		n.Crash()
		time.Sleep(time.Minute)
		recording := n.Tune
		n.Tune = func(o *raftstore.Options) {
			recording(o)
			o.MaybeRolledBack = true
		}
		n.Start()
		if files := n.Store.Engine().History().Stats().Files; files != 0 {
			t.Errorf("%d files of the image were kept", files)
		}
		first := storetest.MustPut(t, c.Leader(2), "k", "first")
		if floor := n.Store.Engine().History().Floor(storetest.WholeRing, storetest.MustPut(t, c.Leader(2), "k", "second")); floor <= lost || floor > first {
			t.Errorf("the floor is %d, want it between %d and %d", floor, lost, first)
		}
	})
}

func TestHF3_TheGapOfARollbackOutlastsARestartAndAMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := storetest.NewRecordingNode(t)
		c.Split(2, 3, 8000)
		left, right := c.Leader(2).Record().Arc, c.Leader(3).Record().Arc
		time.Sleep(time.Minute)
		lost, recording := n.Store.Options().Clock.WallMicros(), n.Tune
		for _, rolledBack := range []bool{true, false} {
			n.Crash()
			time.Sleep(time.Minute)
			n.Tune = func(o *raftstore.Options) {
				recording(o)
				o.MaybeRolledBack = rolledBack
			}
			n.Start()
		}
		storetest.MustPut(t, c.Leader(2), storetest.KeyIn(left), "the right shard stays idle")
		c.Leader(3)
		c.MergeNow(2, 3)
		last := storetest.MustPut(t, c.Leader(2), "k", "merged")
		for _, slots := range []shardmap.Arc{left, right} {
			if floor := n.Store.Engine().History().Floor(slots, last); floor <= lost || floor >= last {
				t.Errorf("the floor of slots %s is %d, want it between %d and %d", slots, floor, lost, last)
			}
		}
	})
}

func TestHF3_NoReplicaAcceptsATokenThatARollbackHasLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		lost := storetest.MustPut(t, c.Leader(2), "k", "in the images") + 1000
		for _, n := range c.Nodes {
			n.Crash()
		}
		time.Sleep(time.Minute)
		for _, n := range c.Nodes {
			n.Tune = func(o *raftstore.Options) { o.MaybeRolledBack = true }
			n.Start()
		}
		first := c.Leader(2)
		later := storetest.MustPut(t, first, "k", "later")
		if err := first.TransferLeadership(t.Context(), ""); err != nil { // the successor must not discard again
			t.Fatal(err)
		}
		storetest.MustPut(t, c.Leader(2, first.Node()), "k", "last")
		c.Agree(2)
		for id, n := range c.Nodes {
			g, _ := n.Store.Group(2)
			for token, want := range map[uint64]kverr.Kind{lost: kverr.Compacted, later: kverr.None} {
				if _, err := g.Watch(t.Context(), token, false); kverr.KindOf(err) != want {
					t.Errorf("on node %s, a watch after version %d got %v, want %v", id, token, err, want)
				}
			}
		}
	})
}

func TestHF3_AFastClockIsNotTakenForARollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		first, restored := c.Leader(2), c.Follower(2).Node()
		n := c.Nodes[restored]
		n.Crash()
		n.Wall, n.Tune = time.Hour, func(o *raftstore.Options) { o.MaybeRolledBack = true }
		n.Start()
		time.Sleep(5 * time.Second)
		token := storetest.MustPut(t, first, "k", "led with current data")
		c.Agree(2)
		if err := first.TransferLeadership(t.Context(), restored); err != nil {
			t.Fatal(err)
		}
		storetest.MustPut(t, c.Leader(2, first.Node()), "k", "led by the restored node")
		c.Agree(2)
		if _, err := first.Watch(t.Context(), token, false); err != nil {
			t.Errorf("nothing was lost, but a watch got: %v", err)
		}
	})
}
