package statedb

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// hugeTables reports each file as a second's worth of deletions.
type hugeTables struct{ vfs.FS }

type hugeInfo struct{ vfs.FileInfo }

func (hugeInfo) Size() int64 { return deletionRate }

func (fs hugeTables) Stat(name string) (vfs.FileInfo, error) {
	info, err := fs.FS.Stat(name)
	return hugeInfo{info}, err
}

func TestDeletionsArePacedUnlessSomethingWaitsForThem(t *testing.T) {
	const tables = 10
	var low atomic.Bool
	for name, c := range map[string]struct {
		then  func(*testing.T, *DB)
		paced bool
	}{
		"nothing waits": {func(*testing.T, *DB) {}, true},
		"space is low":  {func(*testing.T, *DB) { low.Store(true) }, false},
		"a stop":        {func(_ *testing.T, db *DB) { db.Release() }, false},
		"a long queue": {func(t *testing.T, db *DB) {
			for range maxDeletionJobs {
				flushOverlapping(t, db, 100)
			}
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := openOn(t, hugeTables{vfs.NewMem()}, nil)
				synctest.Wait()
				low.Store(false)
				db.opts.LowSpace = low.Load
				for i := range byte(tables) {
					flushOverlapping(t, db, i)
				}
				names, err := db.opts.FS.List("state")
				if err != nil {
					t.Fatal(err)
				}
				last := "state/" + slices.Max(slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, ".sst") }))
				if err := db.Excise(t.Context(), []byte{0}, []byte{tables}); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				c.then(t, db)
				time.Sleep(1500 * time.Millisecond)
				if _, err := db.opts.FS.Stat(last); (err == nil) != c.paced {
					t.Errorf("the last table, %s: %v", last, err)
				}
			})
		})
	}
}
