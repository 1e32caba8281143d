package state

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/shardmap"
)

// This file removes the records of collections that are gone. An operation that reads its key deletes a
// small collection at once, and leaves a marker for a large one. A plain put or delete reads nothing, so it
// leaves an orphan, whose owner record names a key that no longer has it. Package reclaim finds both kinds.

const (
	// maxInlineElements is the size up to which elements are deleted together with their key.
	maxInlineElements = 32
	// One OpReclaim ends with the record that reaches one of these sizes.
	reclaimRecords = 1024
	reclaimBytes   = 4 << 20
)

// Garbage names records that an OpReclaim can remove.
type Garbage struct {
	Key []byte // to which they belonged
	ID  collection.ID
	Due uint64 // the shard time until which they must stay
}

// Op returns the operation that removes some of the records. It leaves a marker if others remain.
func (g *Garbage) Op() Op {
	return Op{Kind: OpReclaim, Key: g.Key, Value: bytes.Clone(g.ID[:]), Deadline: g.Due}
}

// Garbage returns the markers that the last entry has written or met, until the next one is applied.
func (m *Machine) Garbage() []Garbage { return m.garbage }

// MarkerSpan is the markers of one slot from a time on, in the order of their times, [from, to).
func MarkerSpan(slot shardmap.Slot, since uint64) (from, to []byte) {
	return binary.BigEndian.AppendUint64(appendHeader(nil, slot, kindMarker), since), appendHeader(nil, slot, kindMarker+1)
}

// OwnerSpan is the owner records and the markers of one slot, [from, to).
func OwnerSpan(slot shardmap.Slot) (from, to []byte) {
	return appendHeader(nil, slot, kindOwner), appendHeader(nil, slot, kindMarker+1)
}

func (g *Garbage) markerKey(slot shardmap.Slot) []byte {
	return append(binary.BigEndian.AppendUint64(appendHeader(nil, slot, kindMarker), g.Due), g.ID[:]...)
}

// ParseGarbage takes a record of OwnerSpan apart. Unless it is a marker, it is garbage only if it is not InUse.
func ParseGarbage(key, value []byte) (g Garbage, marker bool, err error) {
	k := cursor{b: key[keyHeader:]}
	if marker = key[keyHeader-1] == kindMarker; marker {
		if due := k.bytes(8); k.ok() {
			g.Due = binary.BigEndian.Uint64(due)
		}
		value, _ = splitMarker(value)
	}
	copy(g.ID[:], k.bytes(uint64(len(g.ID))))
	if g.Key = bytes.Clone(value); checkKey(g.Key) != nil {
		k.invalidate()
	}
	return g, marker, k.finish("owner of a collection")
}

// The value of a marker is the key with its length, and the record at which reclaiming continues.
func splitMarker(value []byte) (key, resume []byte) {
	c := cursor{b: value}
	key = c.bytes(c.uvarint())
	return key, c.b
}

// InUse reports whether the key still holds the collection.
func (g *Garbage) InUse(store Records, slot shardmap.Slot) (bool, error) {
	head, err := g.Head(store, slot)
	return head.ID == g.ID, err
}

// Head returns the head of the collection that the key holds now, or the zero head.
func (g *Garbage) Head(store Records, slot shardmap.Slot) (head collection.Head, err error) {
	raw, found, err := store.Get(DataKey(nil, slot, g.Key))
	if err != nil || !found {
		return head, err
	}
	v, err := DecodeValue(raw)
	if err != nil {
		return head, err
	}
	return v.Head()
}

func (m *Machine) markGarbage(w Writer, slot shardmap.Slot, g Garbage, resume []byte) error {
	m.garbage = append(m.garbage, g)
	return w.Set(g.markerKey(slot), append(appendBytes(nil, g.Key), resume...))
}

// discardElements disposes of a stored collection in bounded time.
func (m *Machine) discardElements(b Batch, slot shardmap.Slot, key []byte, head *collection.Head) error {
	if head.Inline() {
		return nil
	}
	if err := b.Delete(collectionKey(slot, kindOwner, head.ID)); err != nil {
		return err
	}
	if head.Count <= maxInlineElements && !head.NeedsPurge() && !m.spent.OverBudget() {
		c := OpenCollection(b, slot, *head)
		cost, err := c.RemoveAll()
		if m.spent.Add(cost); err == nil {
			return m.writeRecords(b, slot, head.ID, c)
		} else if !errors.Is(err, collection.ErrOverBudget) && !collection.IsFault(err) { // a marker works for any records
			return err
		}
	}
	return m.markGarbage(b, slot, Garbage{Key: key, ID: head.ID}, nil)
}

// reclaim applies an OpReclaim. It checks again what its proposer saw (RS5).
func (m *Machine) reclaim(b Batch, slot shardmap.Slot, op *Op) error {
	key, err := currentKey(b, slot, collection.ID(op.Value), op.Key)
	if err != nil {
		return err
	}
	g := Garbage{Key: key, ID: collection.ID(op.Value), Due: op.Deadline}
	used, err := g.InUse(b, slot)
	if err != nil || g.Due > m.position.ShardTime {
		return err
	}
	if used {
		return m.purge(b, slot, g)
	}
	marker, _, err := b.Get(g.markerKey(slot))
	if err != nil {
		return err
	}
	_, resume := splitMarker(marker)
	if resume, err = m.deleteRecords(b, elementsOf(b, slot, g.ID), resume); err != nil {
		return err
	}
	if err := b.Delete(collectionKey(slot, kindOwner, g.ID)); err != nil {
		return err
	}
	if resume != nil {
		return m.markGarbage(b, slot, g, resume)
	}
	return b.Delete(g.markerKey(slot))
}

// deleteRecords returns the first record that remains, if any.
func (m *Machine) deleteRecords(w Writer, records *elements, from []byte) (next []byte, err error) {
	var keys [][]byte
	size := 0
	err = records.Walk(from, []byte{0xff}, false, func(key, value []byte) bool {
		if len(keys) == reclaimRecords || size >= reclaimBytes {
			next = bytes.Clone(key)
			return false
		}
		keys, size = append(keys, records.key(key)), size+len(value)
		return true
	})
	for i := 0; i < len(keys) && err == nil; i++ {
		err = w.Delete(keys[i])
	}
	return next, err
}
