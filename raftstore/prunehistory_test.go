package raftstore

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/shardmap"
)

// splitHistory is three files: one from before a split, and one each of shards 2 and 3.
type splitHistory struct {
	node        *testNode
	left, right *Group
	spans       map[string]history.Span
}

func newSplitHistory(t *testing.T) *splitHistory {
	c, n := newRecordingNode(t)
	h := &splitHistory{node: n, spans: make(map[string]history.Span)}
	write := func(name string, g *Group) *Group {
		h.spans[name] = history.Span{Slots: g.Record().Arc, UpTo: mustPut(t, g, keyIn(g.Record().Arc), name)}
		return g
	}
	write("both", c.leader(2))
	c.split(2, 3, 8000)
	h.left, h.right = write("left", c.leader(2)), write("right", c.leader(3))
	if err := n.store.flush(); err != nil {
		t.Fatal(err)
	}
	return h
}

func (h *splitHistory) want(t *testing.T, kept ...string) {
	t.Helper()
	for name, span := range h.spans {
		if _, found := h.node.store.History().Newest(span); found != slices.Contains(kept, name) {
			t.Errorf("file %q exists: %t, want only %q", name, found, kept)
		}
	}
}

func TestHF5_FilesGoWithTheirReplica(t *testing.T) {
	mark := func(s *Store, g *Group) error {
		return s.quarantineReplica(Quarantined{Shard: g.shard, Replica: g.replica, Reason: "damaged"})
	}
	retire := func(s *Store, g *Group) error { return s.Retire(s.running, g.shard, g.replica) }
	for name, test := range map[string]struct {
		end         func(*Store, *Group) error
		interrupted bool
		kept        []string
	}{
		"removed": {end: retire, kept: []string{"both", "left"}},
		"crash after the tombstone": {interrupted: true, kept: []string{"both", "left"}, end: func(s *Store, g *Group) error {
			return s.log.Retire(uint64(g.shard), uint64(g.replica))
		}},
		"quarantined": {kept: []string{"left"}, end: func(s *Store, g *Group) error {
			s.Quarantine(g, errors.New("damaged"))
			return nil
		}},
		"crash after the mark": {end: mark, interrupted: true, kept: []string{"left"}},
		"removed after a failed deletion": {kept: []string{"left"}, end: func(s *Store, g *Group) error {
			return errors.Join(mark(s, g), retire(s, g))
		}},
		"set aside": {kept: []string{"left"}, end: func(s *Store, g *Group) error {
			return s.SetAside(s.running, g.Record(), g.replica, "given up")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newSplitHistory(t)
				if err := test.end(h.node.store, h.right); err != nil {
					t.Fatal(err)
				}
				if !test.interrupted {
					h.want(t, test.kept...)
				}
				h.node.crash()
				h.node.start()
				h.want(t, test.kept...)
			})
		})
	}
}

func TestHF5_AnUnreadableReplicaMayOwnAnyOtherSlot(t *testing.T) {
	owners := slotOwners{sound: []shardmap.Arc{{From: 10, To: 20}, {To: 10}}, unreadable: true}
	if owners.unwanted(shardmap.Arc{To: 20}) || !owners.unwanted(shardmap.Arc{To: 21}) {
		t.Error("exactly the files within the sound replicas must be kept")
	}
}

func TestHF3_ARollbackLeavesAGapInTheFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := newRecordingNode(t)
		mustPut(t, c.leader(2), "k", "in the image")
		n.store.History().Sync()
		time.Sleep(time.Minute)
		lost := n.store.opts.Clock.WallMicros() // the version of a write after the image
		n.crash()
		time.Sleep(time.Minute)
		recording := n.opts
		n.opts = func(o *Options) {
			recording(o)
			o.MaybeRolledBack = true
		}
		n.start()
		if files := n.store.History().Stats().Files; files != 0 {
			t.Errorf("%d files of the image were kept", files)
		}
		first := mustPut(t, c.leader(2), "k", "first")
		if floor := n.store.History().Floor(wholeRing, mustPut(t, c.leader(2), "k", "second")); floor <= lost || floor > first {
			t.Errorf("the floor is %d, want it between %d and %d", floor, lost, first)
		}
	})
}

func TestHF3_TheGapOfARollbackOutlastsARestartAndAMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := newRecordingNode(t)
		c.split(2, 3, 8000)
		left, right := c.leader(2).Record().Arc, c.leader(3).Record().Arc
		time.Sleep(time.Minute)
		lost, recording := n.store.opts.Clock.WallMicros(), n.opts
		for _, rolledBack := range []bool{true, false} {
			n.crash()
			time.Sleep(time.Minute)
			n.opts = func(o *Options) {
				recording(o)
				o.MaybeRolledBack = rolledBack
			}
			n.start()
		}
		mustPut(t, c.leader(2), keyIn(left), "the right shard stays idle")
		c.leader(3)
		c.mergeNow(2, 3)
		last := mustPut(t, c.leader(2), "k", "merged")
		for _, slots := range []shardmap.Arc{left, right} {
			if floor := n.store.History().Floor(slots, last); floor <= lost || floor >= last {
				t.Errorf("the floor of slots %s is %d, want it between %d and %d", slots, floor, lost, last)
			}
		}
	})
}

func TestHF3_NoReplicaAcceptsATokenThatARollbackHasLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		lost := mustPut(t, c.leader(2), "k", "in the images") + 1000
		for _, n := range c.nodes {
			if err := n.store.RaiseLevel(shardmap.HistoryLevel); err != nil {
				t.Fatal(err)
			}
			n.crash()
		}
		time.Sleep(time.Minute)
		for _, n := range c.nodes {
			n.opts = func(o *Options) { o.MaybeRolledBack = true }
			n.start()
		}
		first := c.leader(2)
		later := mustPut(t, first, "k", "later")
		if err := first.TransferLeadership(t.Context(), ""); err != nil { // the successor must not discard again
			t.Fatal(err)
		}
		mustPut(t, c.leader(2, first.store.opts.Self), "k", "last")
		c.agree(2)
		for id, n := range c.nodes {
			g, _ := n.store.Group(2)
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
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		for _, n := range c.nodes {
			if err := n.store.RaiseLevel(shardmap.HistoryLevel); err != nil {
				t.Fatal(err)
			}
		}
		first, restored := c.leader(2), c.follower(2).store.opts.Self
		n := c.nodes[restored]
		n.crash()
		n.wall, n.opts = time.Hour, func(o *Options) { o.MaybeRolledBack = true }
		n.start()
		time.Sleep(5 * time.Second)
		token := mustPut(t, first, "k", "led with current data")
		c.agree(2)
		if err := first.TransferLeadership(t.Context(), restored); err != nil {
			t.Fatal(err)
		}
		mustPut(t, c.leader(2, first.store.opts.Self), "k", "led by the restored node")
		c.agree(2)
		if _, err := first.Watch(t.Context(), token, false); err != nil {
			t.Errorf("nothing was lost, but a watch got: %v", err)
		}
	})
}
