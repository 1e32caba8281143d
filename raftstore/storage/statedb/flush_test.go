package statedb

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/dbevents"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

// fullDisk has no room for tables until it is freed.
type fullDisk struct {
	vfs.FS
	freed chan struct{}
}

func (fs fullDisk) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		<-fs.freed
	}
	return fs.FS.Create(name, category)
}

// Flushes are asked for again and again while the disk has no room for one. Writes go on: they are
// what makes room in the end.
func TestFlushesThatWaitForTheDiskStallNoWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := fullDisk{vfs.NewMem(), make(chan struct{})}
		db := openOn(t, disk, nil)
		for i := range 20 {
			if err := db.Set([]byte{byte(i)}, []byte("v"), pebble.NoSync); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			if err := db.FlushUntil(ctx, nil); err == nil {
				t.Fatal("a flush has ended")
			}
			cancel()
			if db.opts.Events.Stalling() {
				t.Fatalf("writes stall after %d flushes", i+1)
			}
		}
		close(disk.freed)
		if err := db.FlushUntil(t.Context(), nil); err != nil {
			t.Error(err)
		}
	})
}

func openOn(t *testing.T, disk vfs.FS, budget *bulk.Budget) *DB {
	t.Helper()
	cache, failed, stopping := pebble.NewCache(1<<20), make(chan struct{}), make(chan struct{})
	t.Cleanup(cache.Unref)
	files := pebble.NewFileCache(1, 100)
	t.Cleanup(files.Unref)
	events := new(dbevents.Counter)
	db, err := Open(Options{
		FS: disk, Dir: "state", Cache: cache, Tables: files, MemTableBytes: 256 << 10, Logger: slog.New(slog.DiscardHandler),
		Events: events, Fatal: func(err error) { t.Error(err) }, Flushed: func() {}, Damaged: func(pebble.DataCorruptionInfo) {},
		Failed: failed, Stopping: stopping, Budget: budget,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	return db
}

func TestOnlyCompactionsAreThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := bulk.NewBudget(new(bulk.Activity), 2)
		db := openOn(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileWrite && strings.HasSuffix(op.Path, ".sst") {
				time.Sleep(time.Millisecond) // work takes no virtual time
			}
			return nil
		})), budget)
		value := make([]byte, 200<<10)
		_, _ = rand.NewChaCha8([32]byte{}).Read(value)
		timed := func(throttled bool) (flush, compaction time.Duration) {
			budget.SetStorage(bulk.Storage{Applied: 1, Behind: !throttled})
			began := time.Now()
			for range 2 { // two tables, or the compaction would only move one
				if err := errors.Join(db.Set([]byte("k"), value, pebble.NoSync), db.FlushUntil(t.Context(), nil)); err != nil {
					t.Fatal(err)
				}
			}
			flushed := time.Now()
			if err := db.Compact(t.Context(), []byte("a"), []byte("z"), false); err != nil {
				t.Fatal(err)
			}
			return flushed.Sub(began), time.Since(flushed)
		}
		flushOff, compactionOff := timed(false)
		flushOn, compactionOn := timed(true)
		if flushOn != flushOff || compactionOn <= compactionOff {
			t.Errorf("virtual time with and without the throttle: flushes %v and %v, compaction %v and %v",
				flushOn, flushOff, compactionOn, compactionOff)
		}
	})
}
