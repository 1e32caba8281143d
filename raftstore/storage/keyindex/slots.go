package keyindex

import (
	"iter"

	"github.com/ringfort/ringfort/shardmap"
)

// Slots is a set of data slots. It never contains the system slot.
type Slots [shardmap.Slots / 64]uint64

// Has reports whether a slot is in the set.
func (s *Slots) Has(slot shardmap.Slot) bool {
	return slot < shardmap.Slots && s[slot/64]&(1<<(slot%64)) != 0
}

// HasAll reports whether every slot of an arc is in the set.
func (s *Slots) HasAll(arc shardmap.Arc) bool {
	for i, mask := range words(arc) {
		if s[i]&mask != mask {
			return false
		}
	}
	return arc.To <= shardmap.Slots
}

// Add adds the data slots of an arc.
func (s *Slots) Add(arc shardmap.Arc) {
	for i, mask := range words(arc) {
		s[i] |= mask
	}
}

// Remove removes the slots of an arc.
func (s *Slots) Remove(arc shardmap.Arc) {
	for i, mask := range words(arc) {
		s[i] &^= mask
	}
}

func (s Slots) empty() bool { return s == Slots{} }

func (s Slots) with(other Slots) Slots {
	for i := range s {
		s[i] |= other[i]
	}
	return s
}

func (s Slots) without(other Slots) Slots {
	for i := range s {
		s[i] &^= other[i]
	}
	return s
}

// firstArc returns the lowest run of slots in a set that is not empty, cut to at most limit slots.
func (s *Slots) firstArc(limit int) (arc shardmap.Arc) {
	for !s.Has(arc.From) {
		arc.From++
	}
	for arc.To = arc.From; s.Has(arc.To) && arc.Len() < limit; {
		arc.To++
	}
	return arc
}

// words yields the position and the bits of each word that holds slots of an arc.
func words(arc shardmap.Arc) iter.Seq2[int, uint64] {
	return func(yield func(int, uint64) bool) {
		for from, to := int(arc.From), min(int(arc.To), shardmap.Slots); from < to; {
			n := min(to-from, 64-from%64)
			if !yield(from/64, ^uint64(0)>>(64-n)<<(from%64)) {
				return
			}
			from += n
		}
	}
}
