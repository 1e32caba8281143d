package statedb

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestAD4_DroppingDeadTablesChangesNoKey(t *testing.T) {
	const runs, keysPerRun = 10, 20
	key := func(i int) []byte { return fmt.Appendf(nil, "%03d", i) }
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var dropped uint64
	for seed := range uint64(20) {
		raw, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem(), FormatMajorVersion: pebble.FormatNewest, DisableAutomaticCompactions: true})
		must(err)
		db, random, live := Wrap(raw), rand.New(rand.NewPCG(seed, 0)), make(map[int]bool)
		write := func(first, n int, present bool) {
			for i := first; i < first+n; i++ {
				live[i] = present
				if present {
					must(db.Set(key(i), nil, nil))
				} else {
					must(db.Delete(key(i), nil))
				}
			}
			must(db.Flush())
		}
		for first := 0; first < runs*keysPerRun; first += keysPerRun {
			write(first, keysPerRun, true)
			must(db.Compact(t.Context(), key(first), key(first+1), false))
		}
		for range 4 {
			write(random.IntN(runs*keysPerRun), 3*keysPerRun, false)
			write(random.IntN(runs)*keysPerRun+keysPerRun-random.IntN(3), 1, true) // at the edge of a table
		}
		bytes, err := db.DropDeadTables(t.Context())
		must(err)
		dropped += bytes
		for i, want := range live {
			_, closer, err := db.Get(key(i))
			found := !errors.Is(err, pebble.ErrNotFound)
			if found {
				must(err)
				must(closer.Close())
			}
			if found != want {
				t.Errorf("seed %d: key %d exists: %t, want %t", seed, i, found, want)
			}
		}
		must(raw.Close())
	}
	if dropped == 0 {
		t.Error("no table was dropped")
	}
}
