package pebblefix

import (
	"fmt"
	"os"
	"runtime/debug"
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

func residentBytes(t *testing.T) int {
	t.Helper()
	statm, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		t.Fatal(err)
	}
	var size, resident int
	if _, err := fmt.Sscan(string(statm), &size, &resident); err != nil {
		t.Fatal(err)
	}
	return resident * os.Getpagesize()
}

// It rests on how Pebble and Go reuse memory, so a new version of either may end it.
func TestMemTablesAreReleased(t *testing.T) {
	const memTable = 64 << 20
	db, err := pebble.Open(t.TempDir(), &pebble.Options{MemTableSize: memTable, DisableWAL: true})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	value := make([]byte, 64<<10)
	for range 4 * memTable / len(value) {
		if err := db.Set([]byte("key"), value, pebble.NoSync); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Flush(); err != nil {
		t.Fatal(err)
	}
	debug.FreeOSMemory()
	before := residentBytes(t)
	if err := ReleaseMemTables(db, db.Flush); err != nil {
		t.Fatal(err)
	}
	if after := residentBytes(t); before-after < memTable*3/2 {
		t.Errorf("%d MiB before and %d after, with two memtables of %d", before>>20, after>>20, memTable>>20)
	}
}
