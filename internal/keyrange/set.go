package keyrange

import (
	"iter"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/internal/database"
)

// Set finds the ranges that contain a key. It is an immutable interval tree in a sorted slice, in which
// the middle of each part is its root.
type Set struct {
	ranges []Range
	nodes  []node
}

// node is one of the stored intervals of a range.
type node struct {
	database.Range
	index int
	maxTo string // in its subtree
}

// NewSet borrows the ranges.
func NewSet(ranges []Range) Set {
	s := Set{ranges: ranges, nodes: make([]node, 0, len(ranges))}
	for i, r := range ranges {
		for _, bounds := range r.Stored() {
			s.nodes = append(s.nodes, node{Range: bounds, index: i, maxTo: bounds.To})
		}
	}
	slices.SortFunc(s.nodes, func(a, b node) int { return strings.Compare(a.From, b.From) })
	if len(s.nodes) > 0 {
		fillMaxTo(s.nodes)
	}
	return s
}

func fillMaxTo(nodes []node) string {
	middle := len(nodes) / 2
	root := &nodes[middle]
	for _, child := range [][]node{nodes[:middle], nodes[middle+1:]} {
		if len(child) > 0 {
			root.maxTo = LaterEnd(root.maxTo, fillMaxTo(child))
		}
	}
	return root.maxTo
}

// LaterEnd returns the higher of two upper bounds, of which an empty one is unlimited.
func LaterEnd(a, b string) string {
	if a == "" || b == "" {
		return ""
	}
	return max(a, b)
}

// Spanning yields the indexes of the ranges whose bounds include a stored key, whatever their slots.
func (s Set) Spanning(stored []byte) iter.Seq[int] {
	return func(yield func(int) bool) { visit(s.nodes, stored, yield) }
}

func visit(nodes []node, key []byte, yield func(int) bool) bool {
	if len(nodes) == 0 {
		return true
	}
	middle := len(nodes) / 2
	switch root := &nodes[middle]; {
	case root.maxTo != "" && string(key) >= root.maxTo:
		return true
	case string(key) < root.From:
		return visit(nodes[:middle], key, yield)
	case (root.To == "" || string(key) < root.To) && !yield(root.index):
		return false
	}
	return visit(nodes[:middle], key, yield) && visit(nodes[middle+1:], key, yield)
}

// Find returns the index of a range that contains a stored key.
func (s Set) Find(stored []byte) (index int, found bool) {
	for i := range s.Spanning(stored) {
		if s.ranges[i].Contains(stored) {
			return i, true
		}
	}
	return 0, false
}

// Covers reports whether one of the ranges has all keys of r.
func (s Set) Covers(r Range) bool {
	for i := range s.Spanning([]byte(r.Stored()[0].From)) {
		if s.ranges[i].Covers(r) {
			return true
		}
	}
	return false
}

// Overlaps reports whether two sets may have a common key.
func (s Set) Overlaps(other Set) bool { return s.beginsIn(other) || other.beginsIn(s) }

// beginsIn reports whether one of the ranges overlaps a range of the other set that begins no later.
func (s Set) beginsIn(other Set) bool {
	for _, n := range s.nodes {
		for i := range other.Spanning([]byte(n.From)) {
			if s.ranges[n.index].Overlaps(other.ranges[i]) {
				return true
			}
		}
	}
	return false
}

// Depth returns the most ranges whose bounds include one key, but at most limit.
func (s Set) Depth(limit int) (depth int) {
	for _, n := range s.nodes {
		spanning := 0
		for range s.Spanning([]byte(n.From)) {
			spanning++
			if spanning == limit {
				return limit
			}
		}
		depth = max(depth, spanning)
	}
	return depth
}
