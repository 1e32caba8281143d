package statedb

import (
	"bytes"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/dbformat"
)

func TestP9_TheManifestOfASmallDatabaseStaysSmall(t *testing.T) {
	disk := vfs.NewMem()
	db := openOn(t, disk, nil)
	// The manifest has the first and the last key of every new table, so a long key ages it quickly.
	key := bytes.Repeat([]byte("k"), 16<<10)
	for range 4 * dbformat.MaxManifestBytes / (2 * len(key)) {
		err := db.Set(key, []byte("v"), pebble.NoSync)
		if err != nil {
			t.Fatal(err)
		}
		err = db.FlushUntil(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
	}
	names, err := disk.List("state")
	if err != nil {
		t.Fatal(err)
	}
	var largest int64
	for _, name := range names {
		info, err := disk.Stat("state/" + name) // An obsolete file may be gone by now.
		if err == nil && strings.HasPrefix(name, "MANIFEST") {
			largest = max(largest, info.Size())
		}
	}
	if largest == 0 || largest > dbformat.MaxManifestBytes*5/4 {
		t.Errorf("the largest manifest has %d bytes, and the limit is %d", largest, dbformat.MaxManifestBytes)
	}
}
