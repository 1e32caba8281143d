package watchhub

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
)

// roundTimeout bounds the wait for one ReadIndex round. A replica that needs longer would soon end the
// watch anyway, and another may be able to serve it at once (P11).
const roundTimeout = MaxUnconfirmed

// leaderRoundTimeout applies to the leader instead, so that a watch can start while all replicas are behind.
const leaderRoundTimeout = 10 * time.Second

// start takes a new cursor to its replica's feed. A position that the replica has reached needs no
// quorum. Any other waits for a round, which it shares with all that arrive before the round begins.
// So does a start from a time, to which a replica that is far behind would send expired changes as new.
func (h *Hub) start(c *cursor, replica Replica) {
	f, err := h.lockFeed(replica)
	if err != nil {
		c.stream.refuse(c, err)
		return
	}
	defer f.mu.Unlock()
	if !c.fromNow {
		f.advanceToLocked(c.version)
	}
	if f.err != nil || !c.fromNow && !c.fromTime && c.version <= f.upTo.Load() {
		f.beginLocked(c)
		return
	}
	f.waiting = append(f.waiting, c)
	if !f.inRound {
		f.inRound = true
		h.running.Go(f.runRounds)
	}
}

func (f *feed) runRounds() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for len(f.waiting) > 0 {
		cursors := f.waiting
		f.waiting = nil
		f.mu.Unlock()
		current, err := f.currentVersion()
		f.mu.Lock()
		f.advanceToLocked(current)
		for _, c := range cursors {
			if err != nil {
				c.stream.refuse(c, err)
			} else {
				f.beginLocked(c)
			}
		}
	}
	f.inRound = false
}

// currentVersion returns a version that the replica has applied, and that covers every write
// acknowledged before the call.
func (f *feed) currentVersion() (uint64, error) {
	timeout := roundTimeout
	if leads := f.hub.opts.Leads; leads != nil && leads(f.shard) {
		timeout = leaderRoundTimeout
	}
	ctx, cancel := context.WithTimeout(f.hub.life, timeout)
	defer cancel()
	now, err := f.replica.Watch(ctx, 0, true)
	if err != nil {
		return 0, err
	}
	if now.Record().Arc != f.slots { // the version is from another buffer
		return 0, f.moved()
	}
	return now.UpTo(), nil
}

// beginLocked starts or refuses a cursor, after the round if it needed one.
func (f *feed) beginLocked(c *cursor) {
	upTo := f.upTo.Load()
	if c.fromNow {
		c.version = upTo
	}
	var reader Reader
	err := f.admitLocked(c)
	if err == nil && c.version < upTo {
		reader, err = f.reader.Fork(c.version)
		if f.hub.filesMayHave(err) {
			reader, err = nil, f.hub.checkFloor(c, upTo, err)
		}
	}
	if err == nil && reader != nil && c.fromTime {
		err = f.hub.checkOldest(c, reader)
	}
	if err != nil {
		c.stream.refuse(c, err)
		return
	}
	c.stream.begin(c, f, reader)
}

func (f *feed) admitLocked(c *cursor) error {
	switch upTo := f.upTo.Load(); {
	case kverr.KindOf(f.err) == kverr.Compacted: // the feed's position is gone, but this one may not be
		return kverr.New(kverr.Unavailable, "shard %d: the replica's history was replaced while the watch was starting; retry", f.shard)
	case f.err != nil:
		return f.err
	case c.slots.From < f.slots.From || c.slots.To > f.slots.To: // a split or merge has come between
		return f.moved()
	case c.version > upTo:
		return kverr.New(kverr.Invalid, "shard %d is at version %d and has not reached version %d: the token is from "+
			"another cluster or from writes that the shard has lost; read the keys again", f.shard, upTo, c.version)
	}
	return nil
}

// begin tells the client that a cursor has started. The feed must be locked.
func (s *Stream) begin(c *cursor, f *feed, reader Reader) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.pieces == 0 || s.closed {
		s.dropCursorLocked(c)
		return
	}
	sub := f.subs[s]
	if sub == nil {
		sub = &subscription{feed: f, live: s.newCursorLocked(f.shard)}
		sub.live.sub = sub
		f.subs[s] = sub
	}
	sub.started = true
	s.pushControlLocked(Event{IDs: idsOf(c.watches), Slots: c.slots, Shard: f.shard, Feed: f.id, Version: c.version})
	if c.version == f.upTo.Load() {
		s.joinLocked(c, sub)
	} else {
		s.followLocked(c, sub, reader)
	}
}

// refuse ends a cursor that has not started.
func (s *Stream) refuse(c *cursor, why error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endLocked(c, c.slots, c.watches, 0, why)
	s.dropCursorLocked(c)
}
