package collection

import (
	"bytes"
	"slices"
)

// This file has what lists, sorted sets and streams share: the bounds in the head (CO4), and ranks.

// boundOf returns a record key as the head stores it.
func boundOf(key []byte) string { return string(key[1:min(len(key), 1+maxBoundBytes)]) }

// whole returns a span with all elements, in their order if they have one.
func (r *run) whole() span {
	if r.head.Type == Namespace {
		return allElements
	}
	space := byte(elementSpace)
	if r.head.Type == SortedSet {
		space = scoreSpace
	}
	return span{keyIn(space, r.head.low), prefixEnd(keyIn(space, r.head.high))}
}

// narrow returns the part of a span that can have elements, and whether it certainly has all of them.
func (r *run) narrow(s span) (_ span, all bool) {
	w := r.whole()
	if all = true; bytes.Compare(s.from, w.from) > 0 {
		w.from, all = s.from, false
	}
	if bytes.Compare(s.to, w.to) < 0 {
		w.to, all = s.to, false
	}
	return w, all
}

// widenBounds is called before a new record is counted.
func (r *run) widenBounds(key []byte) {
	h, bound := &r.head, boundOf(key)
	if h.Count == 0 || bound < h.low {
		h.low = bound
	}
	if h.Count == 0 && h.Type != Stream || bound > h.high {
		h.high = bound
	}
}

// loosenBounds notes that a record was deleted.
func (r *run) loosenBounds(key []byte) {
	switch h, bound := &r.head, boundOf(key); {
	case h.Type != List:
		r.lowRemoved = r.lowRemoved || bound == h.low
	case bound == h.low:
		h.low, r.lowRemoved = string(positionName(r.first()+1)), true
	case bound == h.high:
		h.high, r.highRemoved = string(positionName(r.last()-1)), true
	}
}

// tightenBounds finds the new ends. It does not look for the last member of a sorted set: where scores are
// times, each search would pass the tombstones of all members since the oldest one that remains.
func (r *run) tightenBounds() {
	if r.dense() {
		return
	}
	if r.lowRemoved {
		r.findEnd(false, &r.head.low)
	}
	if r.highRemoved {
		r.findEnd(true, &r.head.high)
	}
}

func (r *run) findEnd(last bool, bound *string) {
	found := false
	r.walk(r.whole(), last, func(e Element) bool {
		if found = true; r.head.Type == SortedSet {
			*bound = boundOf(scoreRecord(e).Key)
		} else {
			*bound = string(e.Name)
		}
		return false
	})
	if !found {
		r.fail(ErrInconsistent)
	}
}

// ranks converts an inclusive range, in which negative numbers count from the end.
func (r *run) ranks(start, stop int64) (skip, n int64) {
	if start < 0 {
		start = max(start+r.head.Count, 0)
	}
	if stop < 0 {
		stop += r.head.Count
	}
	if stop = min(stop, r.head.Count-1); start > stop {
		return 0, 0
	}
	return start, stop - start + 1
}

// byRank returns the n elements after the first skip, or none if the command has failed. It counts from the
// nearer end, unless it can compute their positions.
func (r *run) byRank(skip, n int64, reverse bool, keep func(Element) Element) (kept []Element) {
	switch after := r.head.Count - skip - n; {
	case n == 0 || !r.expect(n):
	case after < skip:
		kept = r.byRank(after, n, !reverse, keep)
		slices.Reverse(kept)
	case r.dense():
		kept = r.byPosition(uint64(skip), n, reverse, keep)
	default:
		kept = r.collectAfter(r.whole(), reverse, skip, n, keep)
	}
	if int64(len(kept)) != n || r.err != nil {
		r.fail(ErrInconsistent)
		return nil
	}
	return kept
}

// popEnd removes and returns at most n elements from one end.
func (r *run) popEnd(n int64, last bool) []Element {
	popped := r.byRank(0, min(n, r.head.Count), last, r.keep)
	r.remove(popped...)
	return popped
}
