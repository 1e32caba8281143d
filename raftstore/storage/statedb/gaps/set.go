package gaps

import (
	"bytes"

	"github.com/google/btree"
)

// span is the keys in [from, to). The bytes of those in a set are never modified.
type span struct{ from, to []byte }

// spanOf returns the span with only a copy of one key.
func spanOf(key []byte) span {
	next := append(append(make([]byte, 0, len(key)+1), key...), 0)
	return span{next[:len(key)], next}
}

func less(a, b []byte) bool { return bytes.Compare(a, b) < 0 }

func (s span) empty() bool { return !less(s.from, s.to) }

func (s span) clone() span { return span{bytes.Clone(s.from), bytes.Clone(s.to)} }

// within returns the keys that are also in another span.
func (s span) within(other span) span {
	if less(s.from, other.from) {
		s.from = other.from
	}
	if less(other.to, s.to) {
		s.to = other.to
	}
	return s
}

// single reports whether the span has room for exactly one key.
func (s span) single() bool { return s.endsWith(s.from) }

// endsWith reports whether no key lies between a key and the end of the span.
func (s span) endsWith(key []byte) bool {
	return len(s.to) == len(key)+1 && s.to[len(key)] == 0 && bytes.HasPrefix(s.to, key)
}

func (s span) size() int { return spanOverhead + len(s.from) + len(s.to) }

const (
	spanOverhead = 96
	treeDegree   = 8
)

// set holds spans that neither overlap nor touch. The zero value is empty.
type set struct {
	tree  *btree.BTreeG[span]
	owned bool // otherwise, others may be reading the tree
	bytes int
}

func (s *set) empty() bool { return s.bytes == 0 }

// writable returns a tree that only this set uses.
func (s *set) writable() *btree.BTreeG[span] {
	switch {
	case s.tree == nil:
		s.tree = btree.NewG(treeDegree, func(a, b span) bool { return less(a.from, b.from) })
	case !s.owned:
		shared := *s.tree // Clone writes to its receiver
		s.tree = shared.Clone()
	}
	s.owned = true
	return s.tree
}

func (s *set) insert(gap span) {
	if !gap.empty() {
		s.writable().ReplaceOrInsert(gap)
		s.bytes += gap.size()
	}
}

func (s *set) remove(gap span) {
	s.writable().Delete(gap)
	s.bytes -= gap.size()
}

// floor returns the last gap that begins at or before a key.
func (s *set) floor(key []byte) (gap span, found bool) {
	if !s.empty() {
		s.tree.DescendLessOrEqual(span{from: key}, func(g span) bool {
			gap, found = g, true
			return false
		})
	}
	return gap, found
}

// containing returns the gap that has a key.
func (s *set) containing(key []byte) (span, bool) {
	gap, found := s.floor(key)
	return gap, found && less(key, gap.to)
}

// touching returns the last gap that overlaps or touches a span.
func (s *set) touching(other span) (span, bool) {
	gap, found := s.floor(other.to)
	return gap, found && !less(gap.to, other.from)
}

// next returns the first gap that a walk of a span meets.
func (s *set) next(in span, reverse bool) (gap span, found bool) {
	if s.empty() {
		return span{}, false
	}
	take := func(g span) bool {
		gap, found = g, less(g.from, in.to) && less(in.from, g.to)
		return reverse && bytes.Equal(g.from, in.to)
	}
	if reverse {
		s.tree.DescendLessOrEqual(span{from: in.to}, take)
		return gap, found
	}
	gap, found = s.containing(in.from)
	if !found {
		s.tree.AscendGreaterOrEqual(in, take)
	}
	return gap, found
}

// add joins a gap with its neighbors.
func (s *set) add(gap span) {
	for other, found := s.touching(gap); found; other, found = s.touching(gap) {
		s.remove(other)
		if less(other.from, gap.from) {
			gap.from = other.from
		}
		if less(gap.to, other.to) {
			gap.to = other.to
		}
	}
	s.insert(gap)
}

func (s *set) addAll(other *set) {
	if !other.empty() {
		other.tree.Ascend(func(gap span) bool {
			s.add(gap)
			return true
		})
	}
}

// cut takes a key out of its gap.
func (s *set) cut(key []byte) {
	if gap, found := s.containing(key); found {
		own := spanOf(key)
		s.remove(gap)
		s.insert(span{gap.from, own.from})
		s.insert(span{own.to, gap.to})
	}
}

// cutSets applies only the edits that shrink gaps.
func (s *set) cutSets(list edits) {
	if s.empty() {
		return
	}
	for e := range list.all() {
		if e.kind == keySet {
			s.cut(e.from)
		}
	}
}

func (s *set) apply(list edits) {
	for e := range list.all() {
		s.applyOne(e)
	}
}

// grow is apply for a set that is not owned, and has had cutSets. It returns how many deletions have
// extended a gap.
func (s *set) grow(list edits) (extended int64) {
	for e := range list.all() {
		if (e.kind != keySet || s.owned) && s.applyOne(e) {
			extended++
		}
	}
	return extended
}

// applyOne reports whether a deletion has extended a gap.
func (s *set) applyOne(e edit) (extended bool) {
	switch e.kind {
	case keySet:
		s.cut(e.from)
	case keyDeleted:
		if _, extended = s.touching(e.span); extended {
			s.add(spanOf(e.from))
		}
	case gapFound:
		s.add(e.clone())
	}
	return extended
}
