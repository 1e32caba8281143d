package mirror

import (
	"hash/maphash"

	"github.com/ringfort/ringfort/client"
)

// node is the root of an immutable treap, and nil is the empty one. An update copies only the path to
// its key, so readers need no lock and snapshots share most of their memory. Priorities are hashes of
// the keys, so the shape depends only on the keys, which lets diff skip what two trees share.
type node struct {
	item        *client.Item
	priority    uint64
	left, right *node
}

var prioritySeed = maphash.MakeSeed()

func newNode(item *client.Item) *node {
	return &node{item: item, priority: maphash.String(prioritySeed, item.Key)}
}

// above reports whether n belongs nearer to the root than other.
func (n *node) above(other *node) bool {
	if n.priority != other.priority {
		return n.priority > other.priority
	}
	return n.item.Key < other.item.Key
}

func (n *node) withChildren(left, right *node) *node {
	return &node{item: n.item, priority: n.priority, left: left, right: right}
}

func (n *node) get(key string) *client.Item {
	for n != nil {
		switch {
		case key < n.item.Key:
			n = n.left
		case key > n.item.Key:
			n = n.right
		default:
			return n.item
		}
	}
	return nil
}

// put returns the tree with the item of leaf added or replaced.
func (n *node) put(leaf *node) *node {
	switch {
	case n == nil:
		return leaf
	case leaf.item.Key == n.item.Key:
		return leaf.withChildren(n.left, n.right)
	case leaf.above(n):
		return leaf.withChildren(n.split(leaf.item.Key))
	case leaf.item.Key < n.item.Key:
		return n.withChildren(n.left.put(leaf), n.right)
	}
	return n.withChildren(n.left, n.right.put(leaf))
}

// delete returns the tree without key, which it must contain.
func (n *node) delete(key string) *node {
	switch {
	case key < n.item.Key:
		return n.withChildren(n.left.delete(key), n.right)
	case key > n.item.Key:
		return n.withChildren(n.left, n.right.delete(key))
	}
	return join(n.left, n.right)
}

// split divides the tree at a key that it does not contain.
func (n *node) split(key string) (less, greater *node) {
	if n == nil {
		return nil, nil
	}
	if key < n.item.Key {
		less, greater = n.left.split(key)
		return less, n.withChildren(greater, n.right)
	}
	less, greater = n.right.split(key)
	return n.withChildren(n.left, less), greater
}

// join is the inverse of split.
func join(less, greater *node) *node {
	switch {
	case less == nil:
		return greater
	case greater == nil:
		return less
	case less.above(greater):
		return less.withChildren(less.left, join(less.right, greater))
	}
	return greater.withChildren(join(less, greater.left), greater.right)
}

// walk yields the items in [from, to) in order, and returns false if yield did. An empty to is no bound.
func (n *node) walk(from, to string, yield func(client.Item) bool) bool {
	switch {
	case n == nil:
		return true
	case n.item.Key < from:
		return n.right.walk(from, to, yield)
	case to != "" && n.item.Key >= to:
		return n.left.walk(from, to, yield)
	}
	return n.left.walk(from, to, yield) && yield(*n.item) && n.right.walk(from, to, yield)
}

// diff calls visit in key order with the items of a and b, except in the subtrees that they share. The
// item is nil for a tree that lacks the key.
func diff(a, b *node, visit func(before, after *client.Item)) {
	switch {
	case a == b:
	case a != nil && b != nil && a.item.Key == b.item.Key:
		diff(a.left, b.left, visit)
		visit(a.item, b.item)
		diff(a.right, b.right, visit)
	case b == nil || a != nil && a.above(b): // if b had this key, it would be b's root
		less, greater := b.split(a.item.Key)
		diff(a.left, less, visit)
		visit(a.item, nil)
		diff(a.right, greater, visit)
	default:
		less, greater := a.split(b.item.Key)
		diff(less, b.left, visit)
		visit(nil, b.item)
		diff(greater, b.right, visit)
	}
}
