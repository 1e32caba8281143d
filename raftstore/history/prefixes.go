package history

import (
	"cmp"
	"slices"
	"sort"
	"strings"
)

// This file decides which blocks of a file may have the keys that a reader wants.

const (
	maxPrefixes    = 128
	maxPrefixBytes = 64
)

// blockSet has a bit for each stripe of a file. The last bit also stands for all later stripes.
type blockSet uint64

// stripe is the consecutive blocks that share a bit. They take about blockBytes on disk, so the bits last
// for a whole file however well it compresses. Without compression, each block is a stripe.
type stripe struct {
	number int
	from   int64
}

func (s *stripe) bit() blockSet { return 1 << min(s.number, 63) }

// pass moves on to the block that begins at an offset.
func (s *stripe) pass(offset int64) {
	if offset-s.from >= blockBytes {
		*s = stripe{s.number + 1, offset}
	}
}

// prefix says which blocks have keys that begin with it.
type prefix struct {
	text   string
	blocks blockSet
}

// summary collects a bounded number of prefixes that cover all keys of a file. It groups keys by
// their first depth bytes, keeps the common prefix of each group, and lowers the depth whenever there
// are too many groups.
type summary struct {
	depth    int
	groups   map[string]int // positions in prefixes
	prefixes []prefix
}

func newSummary(depth int) summary { return summary{depth: depth, groups: make(map[string]int)} }

func (s *summary) add(key []byte, blocks blockSet) {
	depth := min(len(key), s.depth)
	if i, ok := s.groups[string(key[:depth])]; ok {
		p := &s.prefixes[i]
		common := depth
		for common < min(len(key), len(p.text)) && key[common] == p.text[common] {
			common++
		}
		p.text, p.blocks = p.text[:common], p.blocks|blocks
		return
	}
	text := string(key[:min(len(key), maxPrefixBytes)])
	s.groups[text[:depth]] = len(s.prefixes)
	s.prefixes = append(s.prefixes, prefix{text, blocks})
	if len(s.prefixes) > maxPrefixes {
		s.coarsen()
	}
}

func (s *summary) coarsen() {
	finer := s.prefixes
	*s = newSummary(s.depth - 1)
	for _, p := range finer {
		s.add([]byte(p.text), p.blocks)
	}
}

// Range is the keys in [From, To). An empty To has no bound.
type Range struct{ From, To string }

// keySet is ranges that are sorted and disjoint.
type keySet []Range

// newKeySet returns the union of the ranges, or all keys if there are none.
func newKeySet(ranges []Range) keySet {
	if len(ranges) == 0 {
		return keySet{{}}
	}
	var set keySet
	for _, r := range slices.SortedFunc(slices.Values(ranges), func(a, b Range) int { return cmp.Compare(a.From, b.From) }) {
		switch last := len(set) - 1; {
		case !r.endsAfter(r.From): // it is empty
		case last < 0 || !set[last].endsAfter(r.From):
			set = append(set, r)
		case set[last].To != "" && r.endsAfter(set[last].To):
			set[last].To = r.To
		}
	}
	return set
}

func (r Range) endsAfter(key string) bool { return r.To == "" || key < r.To }

func (s keySet) has(key []byte) bool {
	i := sort.Search(len(s), func(i int) bool { return s[i].To == "" || string(key) < s[i].To })
	return i < len(s) && s[i].From <= string(key)
}

// blocksIn returns the blocks that may have any of the keys.
func (s keySet) blocksIn(prefixes []prefix) (blocks blockSet) {
	for _, p := range prefixes {
		i := sort.Search(len(s), func(i int) bool { return s[i].endsAfter(p.text) })
		if i < len(s) && (s[i].From <= p.text || strings.HasPrefix(s[i].From, p.text)) {
			blocks |= p.blocks
		}
	}
	return blocks
}
