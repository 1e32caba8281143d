package statedb

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/dbevents"
)

func TestRewriteDropsDeletedValuesFromAllLevelsInSteps(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	db, err := Open(Options{
		FS: vfs.NewMem(), Dir: "state", MemTableBytes: 256 << 10, DiskBytes: 8 << 20, // small tables in several levels
		Logger: slog.New(slog.DiscardHandler), Events: new(dbevents.Counter), Fatal: func(err error) { t.Error(err) }, Flushed: func() {},
	})
	must(err)
	defer db.Close()
	const keys, valueBytes = 6000, 1000
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, valueBytes)
	steps := 0
	rewrite := func() {
		must(db.Flush())
		if complete, err := db.Rewrite(t.Context(), func(_, _ uint64) error { steps++; return nil }); err != nil || !complete {
			t.Fatalf("complete: %v; error: %v", complete, err)
		}
	}
	for i := range keys {
		_, _ = random.Read(value)
		must(db.Set(fmt.Append(nil, i), value, pebble.NoSync))
	}
	rewrite()
	for i := 0; i < keys; i += 4 {
		must(db.Delete(fmt.Append(nil, i), pebble.NoSync))
	}
	rewrite()
	m := db.Metrics()
	const live = keys * valueBytes * 3 / 4
	if size, last := m.Total().TablesSize, m.Levels[len(m.Levels)-1].TablesSize; size < live || size > live*12/10 || last != size || steps < 2 {
		t.Errorf("after %d steps, %d live bytes take %d, of which %d are in the last level", steps, live, size, last)
	}
}
