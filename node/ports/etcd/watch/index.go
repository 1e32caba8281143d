package watch

import (
	"cmp"
	"math/rand/v2"
)

// node is an interval tree of watchers, balanced as a treap. The empty tree is nil.
type node struct {
	watcher     *watcher
	from, to    string // an empty end has no bound
	reach       string // the highest end in this subtree
	serial      uint64 // orders the nodes with one first key
	priority    uint64
	left, right *node
}

func newNode(w *watcher, serial uint64) *node {
	n := &node{watcher: w, from: string(w.span.Key), serial: serial, priority: rand.Uint64()}
	if len(w.span.End) == 0 {
		n.to = n.from + "\x00"
	} else if !w.span.Unbounded() {
		n.to = string(w.span.End)
	}
	return n
}

// match appends the watchers of a key.
func (n *node) match(key string, found []*watcher) []*watcher {
	for ; n != nil && isBefore(key, n.reach); n = n.right {
		found = n.left.match(key, found)
		if key < n.from {
			break
		}
		if isBefore(key, n.to) {
			found = append(found, n.watcher)
		}
	}
	return found
}

func isBefore(key, end string) bool { return end == "" || key < end }

func (n *node) precedes(other *node) bool {
	return cmp.Or(cmp.Compare(n.from, other.from), cmp.Compare(n.serial, other.serial)) < 0
}

// with gives the node other children, and returns it.
func (n *node) with(left, right *node) *node {
	n.left, n.right = left, right
	n.reach = n.to
	for _, child := range [...]*node{left, right} {
		if child != nil && n.reach != "" && isBefore(n.reach, child.reach) {
			n.reach = child.reach
		}
	}
	return n
}

func (n *node) insert(added *node) *node {
	before, after := n.split(added)
	return concat(concat(before, added.with(nil, nil)), after)
}

func (n *node) split(at *node) (before, after *node) {
	if n == nil {
		return nil, nil
	}
	if n.precedes(at) {
		before, after = n.right.split(at)
		return n.with(n.left, before), after
	}
	before, after = n.left.split(at)
	return before, n.with(after, n.right)
}

// remove requires that the node is in the tree.
func (n *node) remove(gone *node) *node {
	switch {
	case n == gone:
		return concat(n.left, n.right)
	case gone.precedes(n):
		return n.with(n.left.remove(gone), n.right)
	}
	return n.with(n.left, n.right.remove(gone))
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
