package client

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"github.com/ringfort/ringfort/shardmap"
)

// MaxWatchSelections is the most selections of keys that [Client.WatchMany] accepts.
const MaxWatchSelections = 256

// maxSelectionBytes keeps a watch within one frame. A larger frame would break the shared stream.
const maxSelectionBytes = 256 << 10

// selection is the union of the Keys of one watch. It is immutable.
type selection struct {
	keys   []Keys
	ranges []keyRange     // sorted and disjoint
	arcs   []shardmap.Arc // sorted and disjoint: the slots in which the keys may lie
	// bySlot is set if InSlots has narrowed only some of the keys, so that a key can lie in the
	// ranges and the arcs without being selected.
	bySlot bool
}

// keyRange is the keys in [from, to). An empty to has no bound.
type keyRange struct{ from, to string }

func (r keyRange) contains(key string) bool { return key >= r.from && (r.to == "" || key < r.to) }

// newSelection returns the union of keys, or why it cannot be watched.
func newSelection(keys []Keys) (s selection, problem string) {
	if len(keys) == 0 || len(keys) > MaxWatchSelections {
		return s, fmt.Sprintf("a watch takes 1 to %d selections of keys, not %d", MaxWatchSelections, len(keys))
	}
	size := 0
	for _, k := range keys {
		if size += len(k.from) + len(k.to); size > maxSelectionBytes && len(keys) > 1 {
			return s, fmt.Sprintf("the bounds of the selections exceed the limit of %d bytes in total", maxSelectionBytes)
		}
		if problem := k.check(); problem != "" {
			return s, problem
		}
		if k.nothing {
			return s, "the range is empty"
		}
		s.ranges, s.arcs = append(s.ranges, keyRange{k.from, k.to}), append(s.arcs, k.arc())
		s.bySlot = s.bySlot || len(keys) > 1 && k.slots.To != 0
	}
	s.keys, s.ranges, s.arcs = keys, joinRanges(s.ranges), joinArcs(s.arcs)
	return s, ""
}

// joinRanges joins the ranges that overlap. Ranges that only touch stay apart, because there may be
// no single permission that covers both.
func joinRanges(ranges []keyRange) []keyRange {
	slices.SortFunc(ranges, func(a, b keyRange) int { return cmp.Compare(a.from, b.from) })
	out := ranges[:1]
	for _, r := range ranges[1:] {
		switch last := &out[len(out)-1]; {
		case last.to != "" && last.to <= r.from:
			out = append(out, r)
		case last.to != "" && (r.to == "" || r.to > last.to):
			last.to = r.to
		}
	}
	return out
}

func joinArcs(arcs []shardmap.Arc) []shardmap.Arc {
	slices.SortFunc(arcs, func(a, b shardmap.Arc) int { return cmp.Compare(a.From, b.From) })
	out := arcs[:1]
	for _, arc := range arcs[1:] {
		if last := &out[len(out)-1]; last.To < arc.From {
			out = append(out, arc)
		} else {
			last.To = max(last.To, arc.To)
		}
	}
	return out
}

// hull is the smallest range that contains all selected keys.
func (s *selection) hull() keyRange { return keyRange{s.ranges[0].from, s.ranges[len(s.ranges)-1].to} }

// span is the smallest arc that contains all selected keys.
func (s *selection) span() shardmap.Arc {
	return shardmap.Arc{From: s.arcs[0].From, To: s.arcs[len(s.arcs)-1].To}
}

// rangeOf returns the index of the range that contains key.
func (s *selection) rangeOf(key string) (int, bool) {
	i := sort.Search(len(s.ranges), func(i int) bool { return s.ranges[i].from > key }) - 1
	return i, i >= 0 && s.ranges[i].contains(key)
}

// rangesIn returns the indexes of the ranges that can have selected keys in an arc.
func (s *selection) rangesIn(arc shardmap.Arc) (indexes []int) {
	for _, k := range s.keys {
		if k.arc().Overlaps(arc) {
			i, _ := s.rangeOf(k.from)
			indexes = append(indexes, i)
		}
	}
	slices.Sort(indexes)
	return slices.Compact(indexes)
}

// contains reports whether a key from one of the arcs is selected.
func (s *selection) contains(key string) bool {
	if _, ok := s.rangeOf(key); !ok || !s.bySlot {
		return ok
	}
	slot := shardmap.SlotOf([]byte(key))
	return slices.ContainsFunc(s.keys, func(k Keys) bool { return k.arc().Contains(slot) && keyRange{k.from, k.to}.contains(key) })
}
