package state

import (
	"bytes"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

// This file tells the etcd namespaces of a shard that they may have lost writes (NS4).

// noteLostWrites marks all namespaces. A frozen shard writes nothing, so it waits for its thaw. It does not
// store its position either, so after a restart it applies the same entry again. A merge cannot carry the
// mark over, because the left shard's log does not say whether the discard came first. Whoever asked for the
// discard must repeat it in the merged shard.
func (m *Machine) noteLostWrites(b Batch) error {
	m.lostWhileFrozen = m.lineage.Frozen()
	if m.lostWhileFrozen || m.record.Shard == shardmap.SystemShard {
		return nil
	}
	keys, err := namespaceKeys(b, m.record.Arc)
	for i := 0; i < len(keys) && err == nil; i++ {
		err = m.markCopied(b, keys[i])
	}
	return err
}

// namespaceKeys takes one seek for each slot that is in use, however many other keys it has.
func namespaceKeys(store Records, slots shardmap.Arc) (keys [][]byte, err error) {
	_, end := Span(slots)
	for slot := slots.From; slot < slots.To && err == nil; {
		from := DataKey(nil, slot, database.Namespaces.Bound(nil))
		next := slots.To
		err = store.Walk(from, end, false, func(key, _ []byte) bool {
			if !bytes.HasPrefix(key, from) {
				next, _ = SlotOfKey(key)
				return false
			}
			keys = append(keys, bytes.Clone(key[keyHeader:]))
			return true
		})
		slot = max(next, slot+1)
	}
	return keys, err
}

// markCopied keeps the version of the key, as a purge does. No copy needs the mark, because each has it.
func (m *Machine) markCopied(b Batch, key []byte) error {
	slot := shardmap.SlotOf(key)
	d := m.newDecision(b, slot)
	t := keyState{key: key}
	if err := d.look(&t); err != nil || t.head == nil || !t.head.MarkCopied() {
		return err
	}
	t.value.Data = t.head.Encode()
	return m.set(b, slot, key, &t.value)
}
