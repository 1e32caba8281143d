package watchhub

import (
	"cmp"
	"sort"
	"sync"
	"sync/atomic"
)

// index finds the watches whose ranges contain some keys. It is an interval tree, balanced as a
// treap. Updates copy the path that they change, so that matching takes no lock.
type index struct {
	mu   sync.Mutex // serializes updates
	root atomic.Pointer[node]
}

// node is one range of one watch. It is immutable once it can be reached from a root.
type node struct {
	Range
	end         string // the highest To in this subtree
	watch       *watch
	priority    uint64
	left, right *node
}

// hit says that a watch has a range that contains keys[from:to].
type hit struct {
	watch    *watch
	from, to int
}

func (x *index) add(w *watch) {
	x.mu.Lock()
	defer x.mu.Unlock()
	root := x.root.Load()
	for i, r := range w.Ranges {
		root = root.insert(&node{Range: r, watch: w, priority: scramble(w.serial<<16 + uint64(i))})
	}
	x.root.Store(root)
}

func (x *index) remove(w *watch) {
	x.mu.Lock()
	defer x.mu.Unlock()
	root := x.root.Load()
	for _, r := range w.Ranges {
		root = root.remove(&node{Range: r, watch: w})
	}
	x.root.Store(root)
}

// match appends a hit for each range that contains some of the keys, which must be sorted. It visits
// a range at most once, however many keys there are.
func (x *index) match(keys [][]byte, hits []hit) []hit {
	return x.root.Load().match(keys, 0, len(keys), hits)
}

func (n *node) match(keys [][]byte, from, to int, hits []hit) []hit {
	for ; n != nil && from < to; n = n.right {
		if to = from + countBefore(keys[from:to], n.end); from == to {
			break
		}
		hits = n.left.match(keys, from, to, hits)
		from += countBelow(keys[from:to], n.From) // no range to the right begins earlier
		if inside := countBefore(keys[from:to], n.To); inside > 0 {
			hits = append(hits, hit{n.watch, from, from + inside})
		}
	}
	return hits
}

// countBelow returns how many of the sorted keys are less than bound.
func countBelow(keys [][]byte, bound string) int {
	switch {
	case len(keys) == 0 || string(keys[0]) >= bound:
		return 0
	case string(keys[len(keys)-1]) < bound:
		return len(keys)
	}
	return sort.Search(len(keys), func(i int) bool { return string(keys[i]) >= bound })
}

// countBefore is countBelow for the end of a range, which is unbounded if it is empty.
func countBefore(keys [][]byte, end string) int {
	if end == "" {
		return len(keys)
	}
	return countBelow(keys, end)
}

// laterEnd returns the higher of two ends of ranges.
func laterEnd(a, b string) string {
	if a == "" || b == "" {
		return ""
	}
	return max(a, b)
}

func (n *node) compare(other *node) int {
	return cmp.Or(cmp.Compare(n.From, other.From), cmp.Compare(n.watch.serial, other.watch.serial))
}

// with returns a copy of n that has other children.
func (n *node) with(left, right *node) *node {
	c := &node{Range: n.Range, end: n.To, watch: n.watch, priority: n.priority, left: left, right: right}
	if left != nil {
		c.end = laterEnd(c.end, left.end)
	}
	if right != nil {
		c.end = laterEnd(c.end, right.end)
	}
	return c
}

func (n *node) insert(added *node) *node {
	switch {
	case n == nil || added.priority > n.priority:
		return added.with(n.split(added))
	case added.compare(n) < 0:
		return n.with(n.left.insert(added), n.right)
	}
	return n.with(n.left, n.right.insert(added))
}

func (n *node) split(at *node) (before, after *node) {
	if n == nil {
		return nil, nil
	}
	if n.compare(at) < 0 {
		before, after = n.right.split(at)
		return n.with(n.left, before), after
	}
	before, after = n.left.split(at)
	return before, n.with(after, n.right)
}

// remove requires that the range is in the tree.
func (n *node) remove(gone *node) *node {
	switch order := gone.compare(n); {
	case order < 0:
		return n.with(n.left.remove(gone), n.right)
	case order > 0:
		return n.with(n.left, n.right.remove(gone))
	}
	return concat(n.left, n.right)
}

func concat(before, after *node) *node {
	switch {
	case before == nil || after == nil:
		return cmp.Or(before, after)
	case before.priority > after.priority:
		return before.with(before.left, concat(before.right, after))
	}
	return after.with(concat(before, after.left), after.right)
}

// scramble is the finalizer of SplitMix64. It balances the tree without a source of randomness.
func scramble(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
