package gaps

import (
	"bytes"

	"github.com/google/btree"
)

// span is the keys in [from, to). Its bytes are never modified.
type span struct{ from, to []byte }

// spanOf returns the span with only a copy of one key.
func spanOf(key []byte) span {
	next := append(append(make([]byte, 0, len(key)+1), key...), 0)
	return span{next[:len(key)], next}
}

func less(a, b []byte) bool { return bytes.Compare(a, b) < 0 }

func (s span) empty() bool { return !less(s.from, s.to) }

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

// cut takes the span of one key out of its gap.
func (s *set) cut(key span) {
	if gap, found := s.containing(key.from); found {
		s.remove(gap)
		s.insert(span{gap.from, key.from})
		s.insert(span{key.to, gap.to})
	}
}

// edit is something that a view has learned about a span.
type edit struct {
	span
	kind editKind
}

type editKind uint8

const (
	keySet     editKind = iota
	keyDeleted          // one tombstone only extends a gap
	gapFound
)

func (s *set) apply(edits []edit) {
	for _, e := range edits {
		switch e.kind {
		case keySet:
			s.cut(e.span)
		case keyDeleted:
			if _, found := s.touching(e.span); found {
				s.add(e.span)
			}
		case gapFound:
			s.add(e.span)
		}
	}
}
