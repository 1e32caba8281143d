package client

import (
	"slices"
	"sort"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/watchmux"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

// shardWatch follows one arc of a watch, in one shard, at one node after the other. Its fields and
// methods require the lock of the watch.
//
// At any time it is on a leg, is waiting for one (and then has an outage), is delivering a Reset,
// or is waiting for the loop to make room.
type shardWatch struct {
	watch      *watch
	arc        shardmap.Arc
	positioned bool // version is set; otherwise the watch begins now
	accepted   bool // some node has started it
	confirmed  bool // the progress of feed applies
	unprobed   bool // it counts as missing until its position is accepted or refused
	stalled    bool // an event says so
	// incomplete: a Reset of the arc is due, or has begun and not ended. Only a whole Reset
	// makes up for that.
	incomplete bool
	version    uint64 // every change up to it was queued
	leg        *leg
	feed       *watchmux.Feed // nil until the node has accepted it
	outage     *outage        // nil while a node is known to serve it
	shown      shownVersions
	stallEvent *Changes // while it waits in the watch's stallEvents
}

// indexLocked returns the index of the first shard watch that ends after a slot.
func (w *watch) indexLocked(slot shardmap.Slot) int {
	return sort.Search(len(w.shards), func(i int) bool { return w.shards[i].arc.To > slot })
}

// split leaves t with the slots before at, and returns a shard watch in the same state for the
// rest. It returns nil if there is nothing to split.
func (t *shardWatch) split(at shardmap.Slot) *shardWatch {
	if at <= t.arc.From || at >= t.arc.To {
		return nil
	}
	w, rest := t.watch, new(*t)
	w.shards = slices.Insert(w.shards, w.indexLocked(t.arc.From)+1, rest)
	t.arc.To, rest.arc.From = at, at
	if t.outage != nil {
		rest.outage = t.outage.clone()
		w.outages++
	}
	if t.leg != nil {
		t.leg.shards++
	}
	w.stallEvents.split(t, rest)
	return rest
}

// start takes the version after which a node sends changes.
func (t *shardWatch) start(version uint64, feed *watchmux.Feed) {
	w := t.watch
	t.accepted = true
	if t.unprobed {
		t.served(feed.Shard)
		t.probed(nil)
	}
	if t.feed = feed; t.positioned {
		return // a replica needs no quorum to accept a position, so this does not end an outage
	}
	t.positioned, t.version = true, version
	t.served(feed.Shard)
	w.client.shardTime.saw(version)
	w.position.raise(t.arc, version)
	if w.missing -= t.arc.Len(); w.missing == 0 {
		wake.Up(w.wake)
	}
}

// accept queues a change set, or returns why there is no room for it.
func (t *shardWatch) accept(set *kvv1.ChangeSet, shared bool) error {
	w := t.watch
	if w.probe != nil {
		return nil
	}
	if set.Version <= t.version {
		return nil // the replica began earlier than asked
	}
	if t.stopsBefore(set.Version) || t.skipsBacklog(set.Version) {
		return nil
	}
	w.freshenLocked()
	if err := w.pushSetLocked(t.arc, t.shown.omitFrom(set, &w.selection), shared, t.leg.waitsForLoop()); err != nil {
		return err
	}
	t.version = set.Version
	t.served(t.feed.Shard)
	w.client.shardTime.saw(set.Version)
	return nil
}

// follow takes over the progress of the feed.
func (t *shardWatch) follow() {
	if t.confirmed {
		t.progressTo(t.feed.Progress())
	}
}

// progressTo notes that every change up to a version has been queued.
func (t *shardWatch) progressTo(version uint64) {
	if !t.positioned || version <= t.version {
		return
	}
	t.version = version
	d := delivery{arc: t.arc, version: version}
	if t.watch.progress && !t.shown.after(version) {
		d.kind = Progress
	}
	t.watch.pushLocked(d)
	t.watch.client.shardTime.saw(version)
}

// leave takes the shard watch off its leg, if it is on one.
func (t *shardWatch) leave() {
	l := t.leg
	if l == nil {
		return
	}
	t.follow()
	t.leg, t.feed, t.confirmed = nil, nil, false
	if l.shards--; l.shards == 0 {
		l.close()
	}
}
