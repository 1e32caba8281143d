package mirror

import (
	"bytes"
	"iter"
	"strings"

	"github.com/ringfort/ringfort/client"
)

// Snapshot is an immutable state of a mirror. It is safe for concurrent use, and the zero value is
// empty. The values of its items are shared: do not modify them.
type Snapshot struct {
	root  *node
	len   int
	bytes int64
}

// Len returns the number of keys.
func (s Snapshot) Len() int { return s.len }

// Get returns the item of a key, and whether it exists.
func (s Snapshot) Get(key string) (client.Item, bool) {
	if item := s.root.get(key); item != nil {
		return *item, true
	}
	return client.Item{}, false
}

// All returns the items in key order.
func (s Snapshot) All() iter.Seq[client.Item] { return s.Range("", "") }

// Range returns the items in the half-open interval [from, to) in key order. An empty to means that
// there is no upper bound. For a prefix p, call Range(client.Prefix(p).Bounds()).
func (s Snapshot) Range(from, to string) iter.Seq[client.Item] {
	return func(yield func(client.Item) bool) { s.root.walk(from, to, yield) }
}

// Change is the difference in one key between two snapshots. Do not modify its items.
type Change struct {
	Key string
	Old *client.Item // nil if the key was created
	New *client.Item // nil if the key was deleted or has expired
}

// changesSince returns the differences from an earlier snapshot, in key order.
func (s Snapshot) changesSince(earlier Snapshot) (changes []Change) {
	diff(earlier.root, s.root, func(before, after *client.Item) {
		switch {
		case after == nil:
			changes = append(changes, Change{Key: before.Key, Old: before})
		case before == nil || !same(before, after):
			changes = append(changes, Change{Key: after.Key, Old: before, New: after})
		}
	})
	return changes
}

func same(a, b *client.Item) bool {
	return a == b || a.Version == b.Version && a.Expires.Equal(b.Expires) && bytes.Equal(a.Value, b.Value)
}

// itemOverhead is about what an item and its node take in addition to the key and the value.
const itemOverhead = 200

func sizeOf(item *client.Item) int64 { return int64(len(item.Key)+len(item.Value)) + itemOverhead }

func (s *Snapshot) put(item client.Item) {
	// The copies keep one item from holding on to the whole response that it arrived in.
	item.Key, item.Value, item.Served = strings.Clone(item.Key), bytes.Clone(item.Value), client.Served{}
	if c := item.Collection; c != nil {
		item.Collection = &client.Collection{Type: c.Type} // events have no count
	}
	if old := s.root.get(item.Key); old != nil {
		s.len, s.bytes = s.len-1, s.bytes-sizeOf(old)
	}
	s.root, s.len, s.bytes = s.root.put(newNode(&item)), s.len+1, s.bytes+sizeOf(&item)
}

func (s *Snapshot) delete(key string) {
	if old := s.root.get(key); old != nil {
		s.root, s.len, s.bytes = s.root.delete(key), s.len-1, s.bytes-sizeOf(old)
	}
}

// apply applies one event of the write with the given version.
func (s *Snapshot) apply(e client.Event, version uint64) {
	item := client.Item{Key: e.Key, Value: e.Value, Version: version, Expires: e.Expires, Ephemeral: e.Ephemeral}
	switch e.Type {
	case client.EventPut:
		s.put(item)
	case client.EventCollection:
		item.Collection = &client.Collection{Type: e.CollectionType}
		s.put(item)
	case client.EventDeadline:
		if old := s.root.get(e.Key); old != nil {
			item.Value, item.Collection = old.Value, old.Collection
			s.put(item)
		}
	case client.EventDelete, client.EventExpire:
		s.delete(e.Key)
	}
}
