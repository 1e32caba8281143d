package watchhub

import (
	"errors"
	"slices"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// What a cursor is charged with.
const (
	cursorBytes = 320
	memberBytes = 8
)

// cursorID is unique among the cursors of a stream.
type cursorID uint32

// cursor is the position that some pieces of a stream share. The stream's lock guards it.
type cursor struct {
	id     cursorID
	stream *Stream
	shard  shardmap.ShardID
	pieces int
	sub    *subscription // nil until it has started

	// A live cursor has none of the following.
	slots    shardmap.Arc
	watches  []*watch // includes those that have been canceled since
	fromNow  bool
	fromTime bool
	version  uint64 // every change up to it has been queued

	// A cursor has these while it is behind. Only Stream.Next and Stream.Close use them, or the pager
	// while the cursor waits for it.
	reader    Reader           // nil while it reads the files
	release   func()           // nil unless the reader retains changes
	taken     [][]state.Change // read, but not yet queued
	takenUpTo uint64           // its position once they are
	inPage    bool             // they are from the stream's page
	near      bool             // its last turn reached the feed's position
}

func (s *Stream) newCursorLocked(shard shardmap.ShardID) *cursor {
	for s.cursors[s.nextCursor] != nil { // the numbers wrap around
		s.nextCursor++
	}
	c := &cursor{id: s.nextCursor, stream: s, shard: shard}
	s.nextCursor++
	s.cursors[c.id] = c
	s.chargeLocked(cursorBytes)
	return c
}

// list adds watches to a cursor, which keeps them in memory, and so charged, until it is dropped.
func (c *cursor) list(watches ...*watch) {
	c.watches = append(c.watches, watches...)
	for _, w := range watches {
		w.holders++
	}
}

// releaseLocked lets go of a watch, and refunds its memory if nothing else holds it.
func (s *Stream) releaseLocked(w *watch) {
	if w.holders--; w.holders == 0 {
		s.chargeLocked(-w.bytes())
	}
}

// dropCursorLocked forgets a cursor that has no pieces.
func (s *Stream) dropCursorLocked(c *cursor) {
	if s.closed {
		return
	}
	delete(s.cursors, c.id)
	s.chargeLocked(-cursorBytes - memberBytes*len(c.watches))
	for _, w := range c.watches {
		s.releaseLocked(w)
	}
}

// moveLocked moves the pieces that some watches have for an arc from one cursor to another.
func moveLocked(watches []*watch, slots shardmap.Arc, from, to *cursor) {
	for _, w := range watches {
		if i, ok := w.find(slots, from); ok {
			w.pieces[i].cursor = to.id
			from.pieces--
			to.pieces++
		}
	}
}

// joinLocked makes the pieces of a cursor live. The feed must be locked, and at the cursor's version.
func (s *Stream) joinLocked(c *cursor, sub *subscription) {
	moveLocked(c.watches, c.slots, c, sub.live)
	sub.mayBeLive, sub.feed.anyLive = true, true
	s.dropCursorLocked(c)
}

// endLocked ends the pieces that some watches have for an arc on a cursor, and tells the client.
func (s *Stream) endLocked(c *cursor, slots shardmap.Arc, watches []*watch, version uint64, why error) {
	if s.closed {
		return
	}
	var ids []uint64
	for _, w := range watches {
		if i, ok := w.find(slots, c); ok {
			ids = append(ids, w.id[0])
			s.removePiecesLocked(w, i, i+1)
		}
	}
	if len(ids) == 0 {
		return
	}
	switch {
	case errors.Is(why, errCutOff):
		s.hub.cutOff.Add(uint64(len(ids)))
	case kverr.KindOf(why) == kverr.Compacted:
		s.hub.compacted.Add(uint64(len(ids)))
	}
	s.pushControlLocked(Event{IDs: ids, Slots: slots, Shard: c.shard, Version: version, Err: why})
}

// removePiecesLocked removes some pieces of a watch, and the watch itself with the last one.
func (s *Stream) removePiecesLocked(w *watch, from, to int) {
	for _, p := range w.pieces[from:to] {
		s.cursors[p.cursor].pieces--
	}
	w.pieces = slices.Delete(w.pieces, from, to)
	s.hub.pieces.Add(-int64(to - from))
	s.chargeLocked(-pieceBytes * (to - from))
	if len(w.pieces) == 0 {
		w.pieces = nil
		delete(s.watches, w.id[0])
		s.index.remove(w)
		s.hub.index.remove(w)
		s.uncount(1)
		s.releaseLocked(w)
	}
}

// endLive ends the live pieces of a feed that has ended, which must be locked.
func (s *Stream) endLive(sub *subscription, why error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	byArc := make(map[shardmap.Arc][]*watch)
	for _, w := range s.watches {
		from, to := w.overlapping(sub.feed.slots)
		for _, p := range w.pieces[from:to] {
			if p.cursor == sub.live.id {
				byArc[p.slots] = append(byArc[p.slots], w)
			}
		}
	}
	for slots, watches := range byArc {
		s.endLocked(sub.live, slots, watches, sub.feed.upTo.Load(), why)
	}
	s.dropCursorLocked(sub.live)
}

// dropIfUnused reports whether the stream has nothing left on a feed, and then forgets the feed.
// The feed must be locked.
func (s *Stream) dropIfUnused(sub *subscription) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	sub.mayBeLive = sub.live.pieces > 0
	if !s.closed && (sub.live.pieces > 0 || sub.behind > 0) {
		return false
	}
	s.dropCursorLocked(sub.live)
	sub.dropped = true
	return true
}
