package consumer

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/ringfort/ringfort/client"
)

// Change is what happened to a key. It has only a checksum of the value, so that a long log is small.
type Change struct {
	Version  uint64
	Type     client.EventType
	Checksum uint32
}

// Put returns the change that a put makes.
func Put(version uint64, value []byte) Change {
	return Change{version, client.EventPut, crc32.ChecksumIEEE(value)}
}

// Delete returns the change that a delete makes.
func Delete(version uint64) Change { return Change{Version: version, Type: client.EventDelete} }

// Log holds changes by key.
type Log map[string][]Change

// Add records a change, in any order.
func (l Log) Add(key string, c Change) { l[key] = append(l[key], c) }

// Len returns the number of changes.
func (l Log) Len() (n int) {
	for _, changes := range l {
		n += len(changes)
	}
	return n
}

// Equal returns an error unless both logs have the same changes in the same order.
func (l Log) Equal(want Log) error {
	for key, changes := range want {
		for i, c := range changes {
			if i >= len(l[key]) || l[key][i] != c {
				return fmt.Errorf("key %q: change %d is not %+v; got %d changes of %d", key, i, c, len(l[key]), len(changes))
			}
		}
	}
	if l.Len() != want.Len() {
		return fmt.Errorf("got %d changes, want %d", l.Len(), want.Len())
	}
	return nil
}

// has requires that the changes of the key are in order.
func (l Log) has(key string, c Change) bool {
	i, found := slices.BinarySearchFunc(l[key], c, func(a, b Change) int { return cmp.Compare(a.Version, b.Version) })
	return found && l[key][i] == c
}
