package statedb

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

const coldKeys = 2000

func coldKey(i int) []byte { return fmt.Appendf(nil, "\x00\x00key%05d", i) }

// openCold returns a database that has all its keys in the last level, and calls onRead for each read
// of a table. The memtables take all of its block cache.
func openCold(t *testing.T, onRead func()) *DB {
	var filled atomic.Bool
	db := openOn(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if filled.Load() && op.Kind == errorfs.OpFileReadAt && strings.HasSuffix(op.Path, ".sst") {
			onRead()
		}
		return nil
	})), nil)
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, 200)
	for i := range coldKeys {
		_, _ = random.Read(value) // it never fails
		if err := db.Set(coldKey(i), value, pebble.NoSync); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Compact(t.Context(), coldKey(0), coldKey(coldKeys), false); err != nil {
		t.Fatal(err)
	}
	filled.Store(true)
	return db
}

func TestAColdDatabaseReadsNoFiltersOfTheLastLevel(t *testing.T) {
	db := openCold(t, func() {})
	for cacheBytes, wantFilters := range map[int64]bool{1 << 20: true, 1 << 10: false} {
		db.CheckSize(cacheBytes)
		before := db.Metrics().Filter
		r, err := db.NewPointReader()
		if err != nil {
			t.Fatal(err)
		}
		if _, found, err := r.Get(coldKey(7)); !found || err != nil {
			t.Errorf("the key was not found: %v", err)
		}
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
		if used := db.Metrics().Filter != before; used != wantFilters {
			t.Errorf("with a cache of %d bytes, a filter was used: %t", cacheBytes, used)
		}
	}
}

func TestPrefetchWaitsForTheDiskConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var waiting, most atomic.Int32
		var slow atomic.Bool
		db := openCold(t, func() {
			if slow.Load() {
				if now := waiting.Add(1); now > prefetchers/2 {
					most.Store(now)
				}
				time.Sleep(time.Millisecond)
				waiting.Add(-1)
			}
		})
		var keys [][]byte
		for i := 0; i < coldKeys; i += 50 {
			keys = append(keys, coldKey(i))
		}
		db.Prefetch(keys) // opening a table takes a mutex, which would stop the virtual clock
		slow.Store(true)
		for i := range keys {
			keys[i] = coldKey(50*i + 25)
		}
		db.Prefetch(keys)
		slow.Store(false)
		if most.Load() == 0 {
			t.Errorf("never did more than %d reads wait at the same time", prefetchers/2)
		}
	})
}
