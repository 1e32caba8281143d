package keycount

import (
	"context"
	"slices"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

// sweep goes round the slots and counts their keys.
type sweep struct {
	slots [database.Count][]tally // nil for another database than 0 in which no key has been seen

	slot    shardmap.Slot         // the one that is being counted
	partial [database.Count]tally // of that slot so far
	last    string                // its latest key, or empty
}

// step continues for one round or stepKeys keys. An error ends it early, and the next step resumes
// there. It returns nil if it failed before it had learned anything.
func (s *sweep) step(ctx context.Context, slots []shardmap.Arc, scan Scan) *[database.Count]*counts {
	if s.slots[0] == nil {
		s.slots[0] = make([]tally, shardmap.Slots)
	}
	if !slices.ContainsFunc(slots, func(arc shardmap.Arc) bool { return arc.Contains(s.slot) }) {
		s.partial, s.last = [database.Count]tally{}, ""
	}
	left := stepKeys
	for i, arc := range s.round(slots) {
		counted, err := s.count(ctx, arc, scan, left)
		if err != nil && i == 0 && counted == 0 {
			return nil
		}
		if left -= counted; err != nil || left == 0 {
			break
		}
	}
	var all [database.Count]*counts
	for db, slots := range s.slots {
		if slots == nil {
			continue
		}
		if old, partial := &slots[s.slot%shardmap.Slots], s.partial[db]; partial.keys > old.keys { // a crowded slot takes many steps
			partial.complete = old.complete
			*old = partial
		}
		all[db] = newCounts(slots)
	}
	return &all
}

// add counts a key of the current slot.
func (s *sweep) add(key Key) {
	db, _ := database.Split(key.Name)
	if db == database.Namespaces {
		return
	}
	if s.slots[db] == nil {
		s.slots[db] = make([]tally, shardmap.Slots)
		for slot, t := range s.slots[0] {
			s.slots[db][slot].complete = t.complete
		}
	}
	t := &s.partial[db]
	if t.keys++; key.TTL > 0 {
		t.expiring++
		t.ttls += float64(key.TTL)
	}
}

// round returns the rest of a slot that was begun, and then all slots from the next one on.
func (s *sweep) round(slots []shardmap.Arc) (arcs []shardmap.Arc) {
	start := s.slot
	if s.last != "" {
		arcs, start = []shardmap.Arc{{From: start, To: start + 1}}, start+1
	}
	for _, part := range []shardmap.Arc{{From: start, To: shardmap.Slots}, {To: start}} {
		for _, arc := range slots {
			if from, to := max(arc.From, part.From), min(arc.To, part.To); from < to {
				arcs = append(arcs, shardmap.Arc{From: from, To: to})
			}
		}
	}
	return arcs
}

func (s *sweep) count(ctx context.Context, arc shardmap.Arc, scan Scan, limit int) (counted int, err error) {
	s.slot = arc.From
	for key, err := range scan(ctx, arc, s.last, limit) {
		if err != nil {
			return counted, err
		}
		s.advance(shardmap.SlotOf([]byte(key.Name)))
		counted++
		s.last = key.Name
		s.add(key)
	}
	if counted < limit {
		s.advance(arc.To)
	}
	return counted, nil
}

// advance completes the slots before next.
func (s *sweep) advance(next shardmap.Slot) {
	for ; s.slot < next; s.slot++ {
		for db := range s.slots {
			if s.slots[db] != nil {
				s.partial[db].complete = true
				s.slots[db][s.slot], s.partial[db] = s.partial[db], tally{}
			}
		}
		s.last = ""
	}
}
