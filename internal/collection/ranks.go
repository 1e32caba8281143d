package collection

import (
	"bytes"
	"errors"
	"sort"
)

// This file converts between ranks and order keys. It finds a segment in the index, and walks within it.

// ErrUnindexed means that a command would have to walk too far. It can succeed after BuildIndex.
var ErrUnindexed = errors.New("the rank index of the collection is still being built; try again shortly")

const (
	// nearby is the distance below which a walk is faster than the index.
	nearby = 32
	// unindexedSteps bounds a walk that stands in for the index, unless the command is Patient.
	unindexedSteps = 2 << 10
	// maxKeySteps bounds the cost of passing an element within a segment, so that no rank is out of reach.
	maxKeySteps = 256
)

// count returns the number of elements in a span of order keys.
func (r *run) count(s span) (n int64) {
	s, all := r.narrow(s)
	switch {
	case all:
		return r.head.Count
	case r.rules < Rules5:
		r.walk(s, false, func(Element) bool { n++; return true })
		return n
	case s.empty() || r.head.Count == 0 || r.err != nil:
		return 0
	case r.dense():
		return r.denseRank(s.to) - r.denseRank(s.from)
	case !r.indexed():
		return r.countKeys(s, r.head.Count)
	}
	x := r.searchIndex()
	if first := x.find(s.from); bytes.Compare(s.to, first.To) <= 0 {
		return r.countKeys(s, first.Count)
	}
	return x.rank(s.to) - x.rank(s.from)
}

// keyAt returns the order key of the element with a rank below Count, or nil if the command has failed.
func (r *run) keyAt(rank int64) (key []byte) {
	switch after := r.head.Count - 1 - rank; {
	case r.err != nil:
	case r.dense():
		key = r.denseKey(rank)
	case after < rank:
		key = r.seek(r.whole(), true, after)
	default:
		key = r.seek(r.whole(), false, rank)
	}
	if key == nil {
		r.fail(ErrInconsistent)
	}
	return key
}

// dropSpan takes the elements of a span out of the index and of Count, and returns their number. The
// caller must delete their order records next.
func (r *run) dropSpan(s span) int64 {
	switch {
	case s.empty() || r.err != nil:
		return 0
	case r.unindexed && r.head.hasIndex():
		r.fail(ErrUnindexed)
		return 0
	case !r.indexed():
		n := r.count(s)
		r.head.Count -= n
		return n
	}
	x := r.searchIndex()
	from, to := x.rank(s.from), x.rank(s.to)
	x.uncount(from, to)
	r.head.Count -= to - from
	x.refillEnds()
	x.save()
	return to - from
}

// collectAfter is collect for a span of order keys. It does not visit the elements that it skips.
func (r *run) collectAfter(s span, reverse bool, skip, limit int64, keep func(Element) Element) []Element {
	if r.rules < Rules5 || skip < nearby {
		return r.collect(s, reverse, skip, limit, keep)
	}
	switch key := r.seek(s, reverse, skip); {
	case key == nil:
		return nil
	case reverse:
		s.to = successor(key)
	default:
		s.from = key
	}
	return r.collect(s, reverse, 0, min(limit, r.head.Count-skip), keep)
}

// seek returns the order key that a walk reaches after skipping some elements, or nil if it ends before.
func (r *run) seek(s span, reverse bool, skip int64) []byte {
	switch {
	case skip >= r.head.Count || r.err != nil:
		return nil
	case skip < nearby || !r.indexed():
		return r.skipKeys(s, reverse, skip)
	}
	x := r.searchIndex()
	var key []byte
	if reverse {
		key = x.key(x.rank(s.to) - 1 - skip)
	} else {
		key = x.key(x.rank(s.from) + skip)
	}
	if bytes.Compare(key, s.from) < 0 || bytes.Compare(key, s.to) >= 0 {
		return nil
	}
	return key
}

// searchIndex is openIndex for a command that pays for two descents of the tree.
func (r *run) searchIndex() *index {
	x := r.openIndex()
	r.spendSteps(2*x.tree.Height*accessSteps, nil, nil)
	return x
}

// rank returns the number of elements below a key.
func (x *index) rank(key []byte) int64 {
	r := x.r
	switch {
	case r.head.Count == 0 || bytes.Compare(key, r.whole().to) >= 0:
		return r.head.Count
	case r.dense():
		return r.denseRank(key)
	}
	s := x.find(key)
	return s.Before + r.countKeys(span{s.From, key}, s.Count)
}

// key returns the order key with a rank, or nil if there is none.
func (x *index) key(rank int64) []byte {
	if rank < 0 || rank >= x.r.head.Count {
		return nil
	}
	s := x.at(rank)
	key := x.r.skipKeys(span{s.From, s.To}, false, rank-s.Before)
	if key == nil {
		x.r.fail(ErrInconsistent)
	}
	return key
}

// denseKey and denseRank need no index, because the list has no gaps.
func (r *run) denseKey(rank int64) []byte {
	return List.elementKey(positionName(r.first() + uint64(rank)))
}

func (r *run) denseRank(key []byte) int64 {
	return int64(sort.Search(int(r.head.Count), func(i int) bool { return bytes.Compare(r.denseKey(int64(i)), key) >= 0 }))
}

// countKeys walks a span that has at most limit elements. It does not pass the tombstones after so many.
func (r *run) countKeys(s span, limit int64) (n int64) {
	r.walkKeys(s, false, func([]byte) bool { n++; return n < limit })
	return n
}

// skipKeys is seek by walking.
func (r *run) skipKeys(s span, reverse bool, skip int64) (found []byte) {
	r.walkKeys(s, reverse, func(key []byte) bool {
		if skip == 0 {
			found = bytes.Clone(key)
		}
		skip--
		return skip >= 0
	})
	return found
}

// walkKeys is walk for a caller that needs only the order keys.
func (r *run) walkKeys(s span, reverse bool, visit func(key []byte) bool) {
	r.spendSteps(accessSteps, nil, nil)
	giveUpAt := r.cost.Steps + unindexedSteps
	if r.unindexed && r.cmd.Patient {
		giveUpAt = r.cost.Steps + MaxSteps
	}
	r.walkOrder(s, reverse, func(rec Record) bool {
		steps := 1 + (len(rec.Key)+len(rec.Value))/bytesPerStep
		if !r.unindexed {
			steps = min(steps, maxKeySteps)
		}
		withinBudget := r.spendSteps(steps, nil, nil)
		if r.unindexed && (!withinBudget || r.cost.Steps > giveUpAt) {
			r.err = ErrUnindexed
		}
		return r.err == nil && (rec.Deleted || visit(rec.Key))
	})
}

// walkOrder visits the records of a span that are within the bounds (CO4), without charging for them.
func (r *run) walkOrder(s span, reverse bool, visit func(Record) bool) {
	s, _ = r.narrow(s)
	if r.err == nil && !s.empty() {
		r.fail(r.walkRecords(s.from, s.to, reverse, visit))
	}
}
