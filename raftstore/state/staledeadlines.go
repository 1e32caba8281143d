package state

import (
	"encoding/binary"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// This file removes the entries that plain puts and deletes leave in the expiration index (docs/design/exactly-once.md).

// CanceledDeadline is an entry that did not become stale, because the write that replaced it removed it too.
type CanceledDeadline struct {
	Slot    shardmap.Slot
	Time    uint64
	Version uint64 // that its key had
}

// CanceledDeadlines returns those of the last entry applied, until the next one is.
func (m *Machine) CanceledDeadlines() []CanceledDeadline { return m.canceled }

// Unindex returns the operation that removes earlier expiration times of a key from the index.
// Its value is the times as u64 BE.
func Unindex(key []byte, deadlines []uint64) Op {
	value := make([]byte, 0, len(deadlines)*deadlineBytes)
	for _, deadline := range deadlines {
		value = binary.BigEndian.AppendUint64(value, deadline)
	}
	return Op{Kind: OpUnindex, Key: key, Value: value}
}

// DeadlineOf returns the expiration time of a key, or 0 if it has none or is absent, and the bytes read.
func DeadlineOf(store Records, slot shardmap.Slot, key []byte) (deadline uint64, read int, err error) {
	raw, found, err := store.Get(DataKey(nil, slot, key))
	if err != nil || !found {
		return 0, 0, err
	}
	v, err := DecodeValue(raw)
	return v.Expires, len(raw), err
}

// unindexStale applies an OpUnindex. The key may have been given one of the times again since the
// leader looked, and then needs that entry to expire (RS8).
func (m *Machine) unindexStale(b Batch, slot shardmap.Slot, op *Op) error {
	current, _, err := DeadlineOf(b, slot, op.Key)
	if err != nil {
		return err
	}
	for encoded := range slices.Chunk(op.Value, deadlineBytes) {
		if deadline := binary.BigEndian.Uint64(encoded); deadline != current {
			if err := m.unindex(b, slot, deadline, op.Key); err != nil {
				return err
			}
		}
	}
	return nil
}
