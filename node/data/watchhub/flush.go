package watchhub

import (
	"slices"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file ends the watches that would miss the deletes of a flush, because it has not named its keys (WH10).

// missesFlush reports whether the set deletes keys of a piece without telling the watch.
func (s *set) missesFlush(w *watch, slots shardmap.Arc) bool {
	if !w.Kinds.has(state.ChangeDelete) {
		return false
	}
	told := w.Flushes && w.Kinds.has(state.ChangeFlush)
	var checked state.Databases
	for rank, i := range s.order {
		if s.changes[i].Kind != state.ChangeFlush || !slots.Contains(s.slot(rank)) {
			continue
		}
		if told && len(w.match(s.keys[rank:rank+1], nil)) > 0 {
			continue
		}
		f := state.FlushOf(s.keys[rank])
		if checked&f.Databases == 0 && slices.ContainsFunc(w.Ranges, func(r Range) bool { return f.Reaches(r.From, r.To) }) {
			return true
		}
		checked |= f.Databases
	}
	return false
}

// endAtFlushLocked ends the pieces on a cursor that would miss a flush in the set.
func (s *Stream) endAtFlushLocked(c *cursor, changes *set) {
	byArc := make(map[shardmap.Arc][]*watch)
	for _, w := range s.watches {
		from, to := w.overlapping(changes.slots)
		for _, p := range w.pieces[from:to] {
			if p.cursor == c.id && changes.missesFlush(w, p.slots) {
				byArc[p.slots] = append(byArc[p.slots], w)
			}
		}
	}
	version := changes.version()
	why := kverr.CompactedBefore(version-1, version)
	for slots, watches := range byArc {
		s.endLocked(c, slots, watches, version-1, why)
	}
}

// endAtFlushLocked is that of a Stream for all live pieces.
func (f *feed) endAtFlushLocked(changes *set) {
	for s, sub := range f.subs {
		s.mu.Lock()
		s.endAtFlushLocked(sub.live, changes)
		s.mu.Unlock()
	}
}
