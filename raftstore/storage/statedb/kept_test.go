package statedb

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestRG10_AKeptSnapshotOutlastsAnExciseUntilItIsDropped(t *testing.T) {
	db := openOn(t, vfs.NewMem(), nil)
	if err := errors.Join(db.Set([]byte("b"), []byte("old"), pebble.NoSync), db.DB.Flush()); err != nil {
		t.Fatal(err)
	}
	affected := db.KeepSnapshot(func(_, _ []byte) bool { return true })
	other := db.KeepSnapshot(func(_, _ []byte) bool { return false })
	if err := errors.Join(db.Excise(t.Context(), []byte("a"), []byte("c")), db.Set([]byte("b"), []byte("new"), pebble.NoSync)); err != nil {
		t.Fatal(err)
	}
	read := func(k *KeptSnapshot) (value string, _ error) {
		it, err := k.NewIter()
		if err != nil {
			return "", err
		}
		if it.First() {
			value = string(it.Value())
		}
		return value, it.Close()
	}
	if value, err := read(affected); value != "old" {
		t.Errorf("after the excise, got %q: %v", value, err)
	}
	db.DropExcisedSnapshots()
	if _, err := read(affected); err != ErrSnapshotDropped {
		t.Errorf("after the drop, got %v", err)
	}
	if _, err := read(other); err != nil {
		t.Errorf("a snapshot that pins no memory fails with %v", err)
	}
	affected.Close()
	other.Close()
	if err := db.Close(); err != nil { // Pebble reports what has leaked
		t.Error(err)
	}
}
