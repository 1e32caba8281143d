package collection

import (
	"bytes"
	"math"
)

// This file removes ranges of any size from lists, sorted sets and streams (CO6). A small range is removed
// element by element, and a large one with a range deletion.

// A range is large if it exceeds one of these sizes. They make range deletions rare.
const (
	smallRangeElements = 4096
	smallRangeBytes    = 2 << 20
	// tightDivisor reduces both sizes for a transaction that has used half of its budget.
	tightDivisor = 128
)

// maxRangeLimitBytes is the length of the successor of the longest order key, without its space.
const maxRangeLimitBytes = scoreBytes + maxOrderedBytes + digestBytes + 1

func (r *run) smallRange() (elements int64, size int) {
	budget, used := r.rules.Budget(), r.cost.Since(r.others)
	if used.Steps > budget.Steps/2 || used.Changed > budget.Changed/2 {
		return smallRangeElements / tightDivisor, smallRangeBytes / tightDivisor
	}
	return smallRangeElements, smallRangeBytes
}

// removeRanks removes the elements that byRank selects.
func (r *run) removeRanks(skip, n int64, reverse bool) {
	switch {
	case r.rules < Rules5:
		r.remove(r.byRank(skip, n, reverse, r.keepToRemove)...)
	case n <= 1: // as in a capped collection
		r.remove(r.byRank(skip, n, reverse, r.copyToRemove)...)
	case reverse:
		r.removeBetween(r.head.Count-skip-n, r.head.Count-skip)
	default:
		r.removeBetween(skip, skip+n)
	}
}

// removeBetween removes the elements with the ranks in [first, end). A small range at either end of the
// collection needs no search.
func (r *run) removeBetween(first, end int64) {
	s, last := r.whole(), end == r.head.Count
	if first > 0 && !last {
		s.from = r.keyAt(first)
	}
	most, _ := r.smallRange()
	if n := end - first; n <= most {
		if elements, small := r.gatherSmall(s, last, n); small {
			r.remove(elements...)
			return
		}
	}
	switch {
	case !last:
		s.to = r.keyAt(end)
	case first > 0:
		s.from = r.keyAt(first)
	}
	r.removeLarge(s)
}

// removeSpan removes the elements of a narrowed span.
func (r *run) removeSpan(s span) {
	if r.rules < Rules5 {
		r.remove(r.collect(s, false, 0, r.head.Count, r.keepToRemove)...)
	} else if elements, small := r.gatherSmall(s, false, r.head.Count); small {
		r.remove(elements...)
	} else {
		r.removeLarge(s)
	}
}

// gatherSmall returns the first elements of a walk up to a positive limit, unless they are a large range.
func (r *run) gatherSmall(s span, reverse bool, limit int64) (elements []Element, small bool) {
	most, room := r.smallRange()
	small = true
	r.walk(s, reverse, func(e Element) bool {
		elements = append(elements, r.copyToRemove(e))
		room -= e.Size()
		small = int64(len(elements)) <= most && room >= 0
		return small && int64(len(elements)) < limit
	})
	return elements, small
}

// copyToRemove copies what remove needs out of the store. The reply is not charged for it.
func (r *run) copyToRemove(e Element) Element {
	if r.head.Type != SortedSet {
		e.Value = nil
	}
	return Element{Name: bytes.Clone(e.Name), Value: bytes.Clone(e.Value)}
}

// removeLarge removes the elements of a narrowed span without visiting them.
func (r *run) removeLarge(s span) {
	if r.err != nil {
		return
	}
	reachesEnd := bytes.Equal(s.to, r.whole().to)
	n := r.dropSpan(s)
	r.dropRecords(s)
	r.note(Element{Name: s.from[1:], Value: s.to[1:], Deleted: true, Range: true})
	if r.head.Type == SortedSet {
		r.addStale(s, n)
	}
	if r.err == nil && r.head.Count > 0 {
		r.lowRemoved = true
		r.highRemoved = r.head.Type == List || r.head.Type == SortedSet && reachesEnd
		r.tightenBounds()
	}
}

// applyRange applies an element of a patch that has Range.
func (r *run) applyRange(e Element) {
	s := r.whole()
	space := s.from[0]
	s.from = keyIn(space, e.Name)
	if len(e.Value) > 0 {
		s.to = keyIn(space, e.Value)
	}
	s, _ = r.narrow(s)
	r.removeSpan(s)
}

// trim trims a stream, and returns how many entries it has removed.
func (r *run) trim(t *trimming) int64 {
	before := r.head.Count
	switch {
	case r.rules < Rules5:
		r.trimWithinBudget(t)
	case t.byLength:
		r.removeRanks(0, t.excess(before), false)
	case t.byID:
		r.trimBelow(t.minID, t.most())
	}
	r.countRemovals(before-r.head.Count, StreamID{})
	return before - r.head.Count
}

// trimBelow removes at most limit entries with lower IDs.
func (r *run) trimBelow(id StreamID, limit int64) {
	s, _ := r.narrow(span{allElements.from, id.key()})
	if elements, small := r.gatherSmall(s, false, limit); small {
		r.remove(elements...)
	} else {
		r.removeRanks(0, min(r.count(s), limit), false)
	}
}

// most returns how many entries may be removed at once.
func (t *trimming) most() int64 {
	switch {
	case t.limit > 0:
		return t.limit
	case t.approximate && !t.limited:
		return maxTrim
	}
	return math.MaxInt64
}

// excess returns how many entries MAXLEN removes from a stream with a length.
func (t *trimming) excess(length int64) int64 {
	n := min(max(length-t.maxLength, 0), t.most())
	if t.approximate && t.most() >= trimBatch && n < length {
		n -= n % trimBatch
	}
	return n
}
