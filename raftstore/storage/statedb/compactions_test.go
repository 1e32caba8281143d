package statedb

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

// flushOverlapping adds a sublevel over a key range.
func flushOverlapping(t *testing.T, db *DB, prefix byte) {
	t.Helper()
	err := errors.Join(db.Set([]byte{prefix, 0}, nil, pebble.NoSync), db.Set([]byte{prefix, 9}, nil, pebble.NoSync), db.Flush())
	if err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
}

// endlessCompactions is a disk on which compactions wait until it is released.
type endlessCompactions struct {
	vfs.FS
	released chan struct{}
}

func (fs endlessCompactions) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if category == compactionCategory {
		<-fs.released
	}
	return fs.FS.Create(name, category)
}

// Pebble asks for a second compaction before the backlog allows it, and never again. The flush that
// allows it must start it, although the first has not ended.
func TestAFlushStartsTheCompactionsThatItAllows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := endlessCompactions{vfs.NewMem(), make(chan struct{})}
		db := openOn(t, disk, nil)
		defer close(disk.released)
		short := true
		db.opts.LowSpace = func() bool { return short }
		for _, prefix := range []byte{1, 1, 2, 2, 2} {
			flushOverlapping(t, db, prefix)
		}
		if n := db.Metrics().Compact.NumInProgress; n != 1 {
			t.Fatalf("%d compactions run while space is low; want 1", n)
		}
		short = false
		flushOverlapping(t, db, 2)
		if n := db.Metrics().Compact.NumInProgress; n != 2 {
			t.Errorf("%d compactions run; want 2", n)
		}
	})
}

func TestCompactionsScaleWithProcessorsAndDisk(t *testing.T) {
	for _, c := range []struct {
		processors int
		disk       uint64
		want       int
	}{{1, 0, 2}, {16, 1 << 40, 8}, {128, 1 << 40, mostCompactions}, {16, 6 << 30, 3}, {16, 1 << 30, 1}} {
		db := &DB{opts: Options{Processors: c.processors, DiskBytes: c.disk}}
		if got := db.maxCompactions(); got != c.want {
			t.Errorf("%+v: %d compactions", c, got)
		}
	}
}
