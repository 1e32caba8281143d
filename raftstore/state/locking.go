package state

import (
	"bytes"
	"encoding/binary"
	"iter"
	"slices"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/shardmap"
)

// This file decides which operations conflict with which locks.

// Locking says how a transaction gets along with others.
type Locking struct {
	// Shared lets the transaction read keys that others have locked only for reading.
	Shared bool
	// Reservation and ReserveFor are for the leader's queue (package locks). The machine ignores them.
	Reservation uint64
	ReserveFor  uint64 // µs
}

// lockingMarker precedes the encoded Locking of a transaction, unless that is zero. It stands in place
// of the number of compares, which is never this high.
var lockingMarker = binary.AppendUvarint(nil, 1<<20)

func (l Locking) size() int {
	if l == (Locking{}) {
		return 0
	}
	return len(lockingMarker) + 1 + 2*binary.MaxVarintLen64
}

func (l Locking) appendTo(dst []byte) []byte {
	if l == (Locking{}) {
		return dst
	}
	var shared byte
	setFlag(&shared, 1, l.Shared)
	dst = append(append(dst, lockingMarker...), shared)
	return binary.AppendUvarint(binary.AppendUvarint(dst, l.Reservation), l.ReserveFor)
}

func (c *cursor) locking() Locking {
	if !bytes.HasPrefix(c.b, lockingMarker) {
		return Locking{}
	}
	c.bytes(uint64(len(lockingMarker)))
	l := Locking{Shared: c.limited(1) == 1, Reservation: c.uvarint(), ReserveFor: c.uvarint()}
	if l == (Locking{}) { // one value, one encoding
		c.invalidate()
	}
	return l
}

// Claims yields the keys of an operation, and whether it needs each exclusively. A key may appear
// several times, and is then exclusive if any of its appearances is.
func (o *Op) Claims() iter.Seq2[[]byte, bool] {
	return func(yield func([]byte, bool) bool) {
		if o.Txn != nil {
			o.Txn.claims(o.Txn.Locking.Shared, yield)
			return
		}
		for key := range o.Keys() {
			yield(key, true)
		}
	}
}

// Claims is like Op.Claims for the locks that an intent holds. Those of a delegated attempt are all
// exclusive, because nothing else keeps a retry of its request from committing too (TX8).
func (i *Intent) Claims() iter.Seq2[[]byte, bool] {
	delegated := i.Early && i.Home > i.Slot
	return func(yield func([]byte, bool) bool) { i.Txn.claims(!delegated, yield) }
}

func (t *Txn) claims(shared bool, yield func(key []byte, exclusive bool) bool) {
	for i := range t.Compares {
		if !yield(t.Compares[i].Key, !shared) {
			return
		}
	}
	for _, leaves := range [...][]Op{t.Then, t.Else} {
		for i := range leaves {
			if !yield(leaves[i].Key, !shared || leaves[i].mayChangeKey()) {
				return
			}
		}
	}
}

func (o *Op) mayChangeKey() bool {
	if o.Kind == OpCollection {
		return collection.SpecOf(o.Value).Writes()
	}
	return o.Kind != OpGet
}

// keyLock is the lock on one key. If it is exclusive, it has one holder.
type keyLock struct {
	holders   []*Intent
	exclusive bool
}

func (o *openTxns) lock(i *Intent) {
	o.intents[intentID{i.Attempt, i.Slot}] = i
	o.bytes += len(i.stored)
	if i.Flush != nil {
		o.flushes = append(o.flushes, i)
	}
	for key, exclusive := range i.Claims() {
		l := o.locked[string(key)]
		if n := len(l.holders); n == 0 || l.holders[n-1] != i {
			l.holders = append(l.holders, i)
			o.held++
		}
		l.exclusive = l.exclusive || exclusive
		o.locked[string(key)] = l
	}
}

func (o *openTxns) unlock(i *Intent) {
	delete(o.intents, intentID{i.Attempt, i.Slot})
	o.bytes -= len(i.stored)
	o.flushes = slices.DeleteFunc(o.flushes, func(f *Intent) bool { return f == i })
	for key := range i.Txn.Keys() {
		l := o.locked[string(key)]
		if at := slices.Index(l.holders, i); at >= 0 {
			l.holders = slices.Delete(l.holders, at, at+1)
			o.held--
		}
		if len(l.holders) == 0 {
			delete(o.locked, string(key))
		} else {
			o.locked[string(key)] = l
		}
	}
}

func (o *openTxns) hasLocks() bool { return len(o.locked) > 0 || len(o.flushes) > 0 }

// blocks reports whether a lock keeps the operation from being applied (TX5). An error of the store
// stops the machine, which applyOps notices.
func (m *Machine) blocks(b Batch, op *Op) bool {
	if !m.open.hasLocks() {
		return false
	}
	if m.open.flushLocks(op) { // FL1
		return true
	}
	var sharable map[string]bool // so that each key is read once
	for key, exclusive := range op.Claims() {
		l, locked := m.open.locked[string(key)]
		switch {
		case !locked:
		case exclusive || l.exclusive:
			return true
		case sharable[string(key)]:
		case m.hasPrepared(op, l.holders[0].Slot), m.isDue(b, l.holders[0].Slot, key):
			return true
		case sharable == nil:
			sharable = map[string]bool{string(key): true}
		default:
			sharable[string(key)] = true
		}
	}
	return false
}

// hasPrepared reports whether the operation is a delayed copy of a prepare, which must not replace the
// intent of the first.
func (m *Machine) hasPrepared(op *Op, slot shardmap.Slot) bool {
	return op.Step != nil && m.open.intents[intentID{op.Step.Attempt, slot}] != nil
}

// isDue reports whether reading the key would expire it. That has to wait for the holders of its lock,
// who rely on its value. Since nobody can join them, they cannot postpone the expiry for long.
func (m *Machine) isDue(b Batch, slot shardmap.Slot, key []byte) bool {
	d, t := m.newDecision(b, slot), keyState{key: key}
	err := m.fail(d.look(&t))
	return err != nil || t.exists && t.value.Due(m.position.ShardTime)
}
