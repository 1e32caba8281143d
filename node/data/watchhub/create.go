package watchhub

import (
	"slices"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Request creates a watch, or adds slots to the one that has this ID.
type Request struct {
	ID     uint64
	Filter Filter
	// Arcs are sorted and disjoint, and there is at least one.
	Arcs []Arc
	// Refusal, if it is not nil, is reported for all arcs in place of starting them.
	Refusal error
}

// Arc is some slots, and the position after which their changes are wanted.
type Arc struct {
	Slots   shardmap.Arc
	After   uint64
	FromNow bool
	// FromTime says that the watch began at a time instead of a token.
	FromTime bool
}

// Location is where a slot is. It has either a local replica or the reason why there is none.
type Location struct {
	Shard   shardmap.ShardID
	Slots   shardmap.Arc // includes the slot
	Replica Replica
	Err     error
	Seams   func() []state.Seam // of the replica, if the client accepts several pieces in one shard
}

// endOfPiece returns where the first piece of an arc ends. The history from before a merge is replayed
// separately for each of its shards (WH5).
func (l *Location) endOfPiece(a Arc) shardmap.Slot {
	end := min(a.Slots.To, l.Slots.To)
	if a.FromNow || l.Seams == nil {
		return end
	}
	for _, seam := range l.Seams() {
		if a.After < seam.Version && a.Slots.From < seam.Slot {
			end = min(end, seam.Slot)
		}
	}
	return end
}

// creation is one call of Create. Pieces with the same slots and position share a cursor.
type creation struct {
	locate  func(shardmap.Slot) Location
	known   []Location // sorted and disjoint
	cursors map[Arc]*cursor
	order   []*cursor
	pieces  []Arc // of the current request
}

// Create starts watches, without waiting for a shard or for the client. Events report the outcome.
// An error means that the client has broken the protocol, and that the stream must be closed.
func (s *Stream) Create(requests []Request, locate func(shardmap.Slot) Location) error {
	batch := creation{locate: locate, cursors: make(map[Arc]*cursor)}
	for i := range requests {
		batch.divide(requests[i].Arcs)
		if err := s.add(&requests[i], &batch); err != nil {
			return err
		}
	}
	for _, c := range batch.order {
		if at := batch.location(c.slots.From); at.Err != nil {
			s.refuse(c, at.Err)
		} else {
			s.hub.start(c, at.Replica)
		}
	}
	return nil
}

// location asks once for each shard, so that all requests are divided at the same slots.
func (b *creation) location(slot shardmap.Slot) *Location {
	i, _ := slices.BinarySearchFunc(b.known, slot, func(l Location, slot shardmap.Slot) int { return int(l.Slots.To) - 1 - int(slot) })
	if i < len(b.known) && b.known[i].Slots.Contains(slot) {
		return &b.known[i]
	}
	l := b.locate(slot)
	if i > 0 { // the answers may disagree during a split or merge
		l.Slots.From = max(l.Slots.From, b.known[i-1].Slots.To)
	}
	if i < len(b.known) {
		l.Slots.To = min(l.Slots.To, b.known[i].Slots.From)
	}
	b.known = slices.Insert(b.known, i, l)
	return &b.known[i]
}

// divide cuts arcs at the boundaries of shards.
func (b *creation) divide(arcs []Arc) {
	b.pieces = b.pieces[:0]
	for _, rest := range arcs {
		if rest.FromNow {
			rest.After = 0
		}
		for rest.Slots.From < rest.Slots.To {
			first := rest
			first.Slots.To = b.location(rest.Slots.From).endOfPiece(rest)
			b.pieces = append(b.pieces, first)
			rest.Slots.From = first.Slots.To
		}
	}
}

// add registers the pieces of one request on waiting cursors.
func (s *Stream) add(r *Request, b *creation) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	if err := s.checkDisjointLocked(r); err != nil {
		return err
	}
	w, err := s.admitLocked(r, len(b.pieces))
	if err != nil {
		for _, arc := range r.Arcs {
			s.pushControlLocked(Event{IDs: []uint64{r.ID}, Slots: arc.Slots, Err: err})
		}
		return nil
	}
	w.pieces = slices.Grow(w.pieces, len(b.pieces))
	for _, p := range b.pieces {
		c := b.cursors[p]
		if c == nil {
			c = s.newCursorLocked(b.location(p.Slots.From).Shard)
			c.slots, c.version, c.fromNow, c.fromTime = p.Slots, p.After, p.FromNow, p.FromTime
			b.cursors[p], b.order = c, append(b.order, c)
		}
		c.list(w)
		c.pieces++
		i, _ := w.overlapping(p.Slots)
		w.pieces = slices.Insert(w.pieces, i, piece{p.Slots, c.id})
	}
	s.hub.pieces.Add(int64(len(b.pieces)))
	return nil
}

func (s *Stream) checkDisjointLocked(r *Request) error {
	w := s.watches[r.ID]
	if w == nil {
		return nil
	}
	for _, arc := range r.Arcs {
		if from, to := w.overlapping(arc.Slots); from < to {
			return kverr.New(kverr.Invalid, "watch %d already covers some of the slots %s", r.ID, arc.Slots)
		}
	}
	return nil
}

// admitLocked returns the watch of a request, with the memory for more pieces reserved.
func (s *Stream) admitLocked(r *Request, pieces int) (*watch, error) {
	if r.Refusal != nil {
		return nil, r.Refusal
	}
	h, bytes := s.hub, pieces*(pieceBytes+memberBytes)
	if w := s.watches[r.ID]; w != nil {
		return w, s.reserveLocked(bytes)
	}
	if len(s.watches) >= h.opts.MaxStreamWatches {
		return nil, h.opts.AtLimit("this client has reached the limit of %d watches per stream", h.opts.MaxStreamWatches)
	}
	if err := s.usage.AddWatch(); err != nil {
		return nil, err
	}
	if h.watches.Add(1) > int64(h.opts.MaxWatches) {
		s.uncount(1)
		return nil, h.opts.AtLimit("this node has reached its limit of %d watches", h.opts.MaxWatches)
	}
	w := &watch{id: [1]uint64{r.ID}, serial: h.serial.Add(1), stream: s, Filter: r.Filter, holders: 1}
	w.Ranges = disjoint(w.Ranges)
	if err := s.reserveLocked(bytes + w.bytes()); err != nil {
		s.uncount(1)
		return nil, err
	}
	s.watches[r.ID] = w
	s.index.add(w)
	h.index.add(w)
	return w, nil
}

func (s *Stream) uncount(watches int) {
	s.hub.watches.Add(-int64(watches))
	s.usage.RemoveWatches(watches)
}

// Cancel removes a watch, if it exists. Events that are already queued still name it.
func (s *Stream) Cancel(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.watches[id]; w != nil {
		s.removePiecesLocked(w, 0, len(w.pieces))
	}
}

// Ranges returns all keys that the stream may still send: the ranges of its watches, and the keys in
// the last batch and in the queue, whose watches may have ended. Only the caller of Next may call it.
func (s *Stream) Ranges() []Range {
	s.mu.Lock()
	defer s.mu.Unlock()
	var ranges []Range
	for _, w := range s.watches {
		ranges = append(ranges, w.Ranges...)
	}
	for _, e := range slices.Concat(s.batch.Events, s.queue) {
		for _, c := range e.Set.GetChanges() {
			ranges = append(ranges, Range{string(c.Key), string(c.Key) + "\x00"})
		}
	}
	return ranges
}
