package statedb

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/time/rate"
)

const (
	// deletionRate is how many bytes of tables are deleted per second. Dropping a large replica at
	// once makes some file systems and SSDs delay the syncs of the Raft log.
	deletionRate = 256 << 20
	// maxDeletionJobs is how far deletions may fall behind, in Pebble's jobs. Its queue holds 1,000,
	// and then blocks flushes.
	maxDeletionJobs = 256
)

// deletionPacer is a file system that spaces out the deletions of obsolete tables. Pebble's
// TargetByteDeletionRate is not used, because it cannot be lifted: it would hold back space that the
// disk guard waits for, and delay Close.
type deletionPacer struct {
	vfs.FS
	db      *DB
	limiter *rate.Limiter

	removed   atomic.Int64 // bytes that have not been waited for
	newestJob atomic.Int64
}

func newDeletionPacer(fs vfs.FS, db *DB) *deletionPacer {
	return &deletionPacer{FS: fs, db: db, limiter: rate.NewLimiter(deletionRate, deletionRate)}
}

// Remove implements vfs.FS. It only counts, because some of its callers hold locks.
func (p *deletionPacer) Remove(name string) error {
	if strings.HasPrefix(name, p.db.opts.Dir) && strings.HasSuffix(name, ".sst") {
		if info, err := p.Stat(name); err == nil {
			p.removed.Add(info.Size())
		}
	}
	return p.FS.Remove(name)
}

// jobEnded notes a flush or compaction, each of which may queue deletions.
func (p *deletionPacer) jobEnded(job int) { p.newestJob.Store(int64(job)) }

// tableDeleted delays the next deletion. Pebble calls it on the goroutine that deletes, with no lock.
func (p *deletionPacer) tableDeleted(info pebble.TableDeleteInfo) {
	bytes := min(p.removed.Swap(0), deletionRate)
	if !p.db.open.Load() || p.db.shortOfSpace() || p.newestJob.Load()-int64(info.JobID) > maxDeletionJobs {
		return
	}
	now := time.Now()
	if delay := p.limiter.ReserveN(now, int(bytes)).DelayFrom(now); delay > 0 {
		select {
		case <-time.After(delay):
		case <-p.db.life.Done():
		}
	}
}
