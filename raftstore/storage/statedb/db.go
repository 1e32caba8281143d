// Package statedb is the Pebble database that holds the data of all shards of a node.
//
// It has no write-ahead log: the Raft log is the log of all it holds, so no byte is
// journalled twice, and what a crash leaves is a prefix in commit order. Package
// logstore, which holds the Raft logs, is its sister. What is in it is decided by
// package state.
package statedb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/internal/dbformat"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/pebblefix"
	"github.com/ringfort/ringfort/raftstore/storage/statedb/gaps"
)

// StopMemTables is how many memtables' worth of bytes the database may hold before
// Pebble stalls.
const StopMemTables = 4

// A database with memtables of LargeMemTable has a base level of LargeBaseLevel. Neither saves much
// without the other (docs/design/storage.md).
const (
	LargeMemTable  = 256 << 20
	LargeBaseLevel = 1 << 30
)

// Options configure a DB. All are required but DiskBytes, Processors, Budget, LowSpace and BeforeFlush.
type Options struct {
	FS            vfs.FS
	Dir           string
	Cache         *pebble.Cache
	Tables        *pebble.FileCache
	MemTableBytes uint64
	DiskBytes     uint64       // size of the disk; 0 if it is not known
	Processors    int          // of the machine; compactions may use half of them
	Budget        *bulk.Budget // of compactions; it may be nil
	LowSpace      func() bool  // whether the disk is short of space; it must not block
	Logger        *slog.Logger
	Events        *dbevents.Counter

	// Fatal is called when the database cannot go on, Flushed after each flush, Damaged
	// for each read of a damaged table. Pebble may hold its locks then: they must not
	// call back into it.
	Fatal   func(error)
	Flushed func()
	Damaged func(pebble.DataCorruptionInfo)

	// BeforeFlush is called after the batches of a flush were committed, and before they are durable.
	BeforeFlush func()

	// UnlimitedMemTables lifts StopMemTables. Only tests set it.
	UnlimitedMemTables bool

	// Failed is closed by the owner when Fatal was called by anybody, Stopping when it
	// begins to stop.
	Failed, Stopping <-chan struct{}
}

// DB is the database. What is not here is Pebble's.
type DB struct {
	*pebble.DB
	opts    Options
	options *pebble.Options
	open    atomic.Bool // Open has returned

	life    context.Context // ends with Release
	release context.CancelFunc

	gaps       *gaps.Cache
	flushes    flushes
	reclaiming atomic.Bool
	cold       atomic.Bool
	tableBytes atomic.Int64
	boundaries atomic.Pointer[[][]byte] // see SeparateShards; sorted
	excising   chan struct{}            // holds one while tables are cut
	kept       keptSnapshots

	closing sync.RWMutex // guards closed
	closed  bool
}

// Wrap provides batches and readers on a database that the caller has opened and will close.
func Wrap(db *pebble.DB) *DB {
	return &DB{DB: db, gaps: gaps.NewCache(), excising: make(chan struct{}, 1), flushes: flushes{turn: make(chan struct{}, 1)}}
}

// Open opens the database, or makes a new one.
func Open(o Options) (*DB, error) {
	if err := dbformat.Check(o.FS, o.Dir); err != nil {
		return nil, fmt.Errorf("raftstore: %w", err)
	}
	db := Wrap(nil) // Pebble's options refer to db, so Pebble is opened last
	db.opts = o
	db.SeparateShards(nil)
	db.life, db.release = context.WithCancel(context.Background())
	db.options = db.pebbleOptions()
	var err error
	if db.DB, err = pebble.Open(o.Dir, db.options); err != nil {
		return nil, fmt.Errorf("raftstore: open state database: %w", err)
	}
	db.open.Store(true)
	return db, nil
}

// Options are those that the database was opened with, for who writes tables for it.
func (db *DB) Options() *pebble.Options { return db.options }

// Release ends what waits inside because the owner has failed, and waits for flushes
// that were asked for. Whoever reads metrics meanwhile may need it to get an answer.
func (db *DB) Release() {
	db.release()
	db.flushes.begun.Wait()
}

// Close closes the database. Iterators and snapshots must have been closed.
func (db *DB) Close() error {
	db.Release()
	db.closing.Lock()
	wasClosed := db.closed
	db.closed = true
	db.closing.Unlock()
	if wasClosed {
		return nil
	}
	db.SettleSnapshots()
	return db.DB.Close()
}

// EstimateDiskUsage is Pebble's, but may be called during and after Close, where Pebble would panic.
// Its callers are admin requests, which can outlive the store.
func (db *DB) EstimateDiskUsage(from, to []byte) (uint64, error) {
	db.closing.RLock()
	defer db.closing.RUnlock()
	if db.closed {
		return 0, kverr.New(kverr.Closed, "the state database is closed")
	}
	return db.DB.EstimateDiskUsage(from, to)
}

// pebbleOptions has a comment for each setting that closes a trap of a database without
// a log.
func (db *DB) pebbleOptions() *pebble.Options {
	deletions := newDeletionPacer(pebblefix.BufferTables(pebblefix.OrderManifests(db.opts.FS)), db)
	beforeFlush := &beforeFlushFS{FS: deletions, call: db.opts.BeforeFlush}
	o := &pebble.Options{
		FS:                          idleWhenFailed{throttledFS{beforeFlush, db.opts.Budget}, db},
		Cache:                       db.opts.Cache,
		FileCache:                   db.opts.Tables,
		FormatMajorVersion:          dbformat.Version,
		MaxManifestFileSize:         dbformat.MaxManifestBytes,
		DisableWAL:                  true,
		MemTableSize:                db.opts.MemTableBytes,
		MemTableStopWritesThreshold: StopMemTables,
		L0CompactionThreshold:       4,
		L0StopWritesThreshold:       1000, // a stall holds the commit lock of all shards
		Logger:                      pebblefix.Logger{Log: db.opts.Logger.With("db", "state"), Fatal: db.opts.Fatal},
	}
	if db.opts.UnlimitedMemTables {
		o.MemTableStopWritesThreshold = math.MaxInt16
	}
	db.fitCompactions(o)
	scheduler, failed := pebblefix.NewScheduler(), new(failedCompactions)
	o.Experimental.CompactionScheduler = scheduler
	// A flushable ingest lives in the write-ahead log, and there is none.
	o.Experimental.DisableIngestAsFlushable = func() bool { return true }
	o.Experimental.SpanPolicyFunc = db.spanPolicy
	for i := range o.Levels {
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	events := db.opts.Events
	listener := &pebble.EventListener{
		BackgroundError: func(err error) {
			if errors.Is(err, pebble.ErrCancelledCompaction) {
				return // by an ingest or excise over its keys; Pebble does it again
			}
			events.BackgroundError()
			switch {
			case diskspace.OutOfResources(err): // Pebble tries again
			case pebble.IsCorruptionError(err): // reported as DataCorruption too
				if failed.take(err) {
					scheduler.Pause(damagePause)
				} else {
					db.pauseStatistics()
				}
			default: // Pebble would try again at once and for ever
				db.opts.Fatal(fmt.Errorf("raftstore: state database: background work: %w", err))
			}
		},
		CompactionEnd: func(info pebble.CompactionInfo) {
			deletions.jobEnded(info.JobID)
			failed.ended(info)
		},
		TableDeleted: deletions.tableDeleted,
		DataCorruption: func(info pebble.DataCorruptionInfo) {
			events.Corruption()
			db.opts.Damaged(info)
		},
		FlushBegin: beforeFlush.flushBegan,
		FlushEnd: func(info pebble.FlushInfo) {
			deletions.jobEnded(info.JobID)
			db.opts.Flushed()
		},
		WriteStallBegin: func(info pebble.WriteStallBeginInfo) {
			events.StallBegin()
			db.opts.Logger.Warn("state database: write stall began", "reason", info.Reason)
		},
		WriteStallEnd: func() {
			db.opts.Logger.Warn("state database: write stall ended", "after", events.StallEnd())
		},
	}
	listener.EnsureDefaults(nil)
	o.EventListener = listener
	return o
}

// What a compaction writes must find room after space has become low (5 % of the disk),
// before it gives back what it read: tables of the next level that one, or all of level
// 0, lie over. So the first level has baseShare of the disk at most, and a table
// fileShare. Disks above 2 GiB have at least Pebble's own.
//
// A flush lies over all of the next level, however small it is. On a roomy disk, four of them
// are compacted together instead of two.
const (
	baseShare, largestBase = 32, 64 << 20
	fileShare, largestFile = 1024, pebblefix.DefaultTableBytes
)

// fitCompactions chooses sizes of levels and tables that suit the disk.
func (db *DB) fitCompactions(o *pebble.Options) {
	if total := db.opts.DiskBytes; total > 0 {
		o.LBaseMaxBytes = int64(min(total/baseShare, largestBase))
		o.TargetFileSizes[0] = int64(min(total/fileShare, largestFile))
	}
	if db.opts.MemTableBytes >= LargeMemTable {
		o.LBaseMaxBytes = LargeBaseLevel
	}
	pebblefix.EnlargeTables(o, db.opts.DiskBytes)
	if db.opts.DiskBytes >= pebblefix.RoomyDisk {
		o.L0CompactionThreshold *= 2
	}
	o.CompactionConcurrencyRange = func() (lower, upper int) { return 1, db.maxCompactions() }
	o.Experimental.L0CompactionConcurrency = sublevelsPerCompaction
}

const (
	// sublevelsPerCompaction is how many sublevels of level 0 earn one more compaction. With Pebble's
	// 10, flow control would slow clients long before the processors are used.
	sublevelsPerCompaction = 2
	// diskPerCompaction is the size of the disk that has room for the output of one more.
	diskPerCompaction = 2 << 30
	mostCompactions   = 12
)

// maxCompactions is how many compactions may run at once. A small machine gets two, so that a long
// compaction of a lower level does not hold up level 0.
func (db *DB) maxCompactions() int {
	if db.shortOfSpace() {
		return 1
	}
	most := min(max(db.opts.Processors/2, 2), mostCompactions)
	if total := db.opts.DiskBytes; total > 0 {
		most = int(min(uint64(most), max(total/diskPerCompaction, 1)))
	}
	return most
}

func (db *DB) shortOfSpace() bool { return db.opts.LowSpace != nil && db.opts.LowSpace() }
