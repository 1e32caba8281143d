package statedb

import (
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// damagePause is how long the state database compacts nothing after a compaction
// has met a damaged table. Pebble retries at once and forever, which would cost a core until the
// replicas in that table are retired. Flushes, reads and writes go on.
const damagePause = time.Minute

// failedCompactions tells two kinds of background errors apart: a compaction ends
// before its error is reported, with Pebble's lock held.
type failedCompactions struct {
	mu   sync.Mutex
	errs []error
}

// mostFailed bounds what is remembered: more than compactions at a time.
const mostFailed = 16

func (f *failedCompactions) ended(info pebble.CompactionInfo) {
	if info.Err == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.errs = append(f.errs, info.Err)
	if len(f.errs) > mostFailed {
		f.errs = slices.Delete(f.errs, 0, 1)
	}
}

// take reports whether this very error ended a compaction, and forgets it.
func (f *failedCompactions) take(err error) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, e := range f.errs {
		if reflect.TypeOf(e).Comparable() && e == err {
			f.errs = slices.Delete(f.errs, i, i+1)
			return true
		}
	}
	return false
}

// statisticsPause is how long the collection of statistics waits at a damaged table.
const statisticsPause = time.Second

// pauseStatistics holds back the only other background work that meets damage: once
// open, Pebble collects statistics of all tables, and tries one that fails again at once
// and for ever. It holds no lock then.
func (db *DB) pauseStatistics() {
	over := time.NewTimer(statisticsPause)
	defer over.Stop()
	select {
	case <-over.C:
	case <-db.opts.Stopping:
	case <-db.opts.Failed:
	}
}
