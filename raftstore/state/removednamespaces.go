package state

import (
	"bytes"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

// This file keeps the last head of each removed etcd namespace, so that the next one with that name can
// continue its revisions (NS7). The head has only counters and limits. It is not a data key, so no scan sees
// it, and no delete reaches it.

func isNamespace(key []byte) bool {
	db, _ := database.Split(key)
	return db == database.Namespaces
}

func removedKey(slot shardmap.Slot, key []byte) []byte {
	return append(appendHeader(nil, slot, kindRemoved), key...)
}

// keepLastHead precedes each delete of a key.
func (m *Machine) keepLastHead(b Batch, slot shardmap.Slot, key []byte) error {
	if m.rules < Rules10 || !isNamespace(key) {
		return nil
	}
	head, err := (&Garbage{Key: key}).Head(b, slot)
	if err != nil {
		return err
	}
	if state := head.NamespaceState(); !state.Exists() || state.Importing { // no client has seen it
		return nil
	}
	return b.Set(removedKey(slot, key), head.Encode())
}

// lastHead returns what keepLastHead has stored for an absent key, or nil.
func lastHead(store Records, slot shardmap.Slot, key []byte) (*collection.Head, error) {
	if !isNamespace(key) {
		return nil, nil
	}
	raw, found, err := store.Get(removedKey(slot, key))
	if err != nil || !found {
		return nil, err
	}
	head, err := (&Value{Collection: true, Data: bytes.Clone(raw)}).Head()
	return &head, err
}

// predecessor returns the last head of a namespace that does not exist, or nil.
func (d *decision) predecessor(t *keyState) (*collection.Head, error) {
	if t.head != nil && t.head.NamespaceState().Revision > 0 && d.rules >= Rules10 { // this transaction has deleted it
		return t.head, nil
	}
	return lastHead(d.b, d.slotOf(t.key), t.key)
}
