package logstore

import (
	"errors"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/internal/dbformat"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/storage/pebblefix"
)

// Options say where the database is and how it behaves. Zero means the default
// where one is named.
type Options struct {
	// FS holds everything. Default: the machine's file system.
	FS vfs.FS
	// Dir is created when missing, its parent must be durable. The database is
	// Dir/segments, or Dir/db before the migration, and the high-water mark Dir/highwater.
	Dir string
	// SegmentBytes is the size of a segment. Default: DefaultSegmentBytes.
	SegmentBytes int
	// Room reports whether so many more bytes would not make the disk low. RoomToCopy asks the same for
	// a copy that frees more than it takes, and may therefore use the reserve. Default: always.
	Room, RoomToCopy func(bytes uint64) bool
	// FileCache may be shared with other databases, to bound the tables that all of them
	// keep open. Default: one of its own.
	FileCache *pebble.FileCache
	// MemTableBytes is the size of one memtable. Default 128 MiB: entries that are
	// truncated before their memtable is full never reach a table, so it should be
	// well above what all groups keep together. It bounds the log that is replayed
	// at start, too. Two of them are in memory under load, and four write-ahead
	// logs of this size on disk.
	MemTableBytes uint64
	// DiskBytes is the size of the disk, or 0 if it is not known.
	DiskBytes uint64
	// SyncPacing is how long a sync waits for other groups that took part in the
	// last two; 0 is never. It saves fsyncs and costs up to that much latency.
	SyncPacing time.Duration
	// LogCacheBytes bounds the entries kept in memory for raft to read again, all
	// groups together. Default 64 MiB; negative is no cache.
	LogCacheBytes int64
	// Failpoints are for crash tests; nil does nothing.
	Failpoints *failpoint.Set
	// Events counts what Pebble reports. Default: not kept.
	Events *dbevents.Counter
	// Logger gets what operators should know. Default: discarded.
	Logger *slog.Logger
	// Fatal is called once, when the database can no longer be trusted. It must
	// end the process; where it returns (tests), it must do so by the time Close
	// is called, and must not call Close itself. Required.
	Fatal func(error)
	// BeforeSync injects delays and hangs in tests (M1): the writer calls it before
	// each synced commit. It must have returned by the time Close is called.
	BeforeSync func()
	// minSweepBytes is the constant of that name where it is 0; tests set less.
	minSweepBytes uint64
}

// DefaultSegmentBytes bounds what a start reads, and is large enough that the three syncs with which a
// segment begins do not matter.
const DefaultSegmentBytes = 32 << 20

// DefaultMemTableBytes is what Options.MemTableBytes is where it is 0.
const DefaultMemTableBytes = 128 << 20

// DefaultPebbleBytes is the most that the block cache and the memtables take by default.
const DefaultPebbleBytes = blockCacheBytes + stopMemtables*DefaultMemTableBytes

const (
	// stopMemtables is how many memtables there may be before writes stall.
	stopMemtables = 2
	// blockCacheBytes is for blocks of tables. Few reads reach them, since entries are read
	// from the log cache, but those of an excise must find what pebblefix has read.
	blockCacheBytes = 16 << 20

	defaultLogCacheBytes = 64 << 20
)

func (o Options) withDefaults() (Options, error) {
	switch {
	case o.Dir == "":
		return o, kverr.New(kverr.Invalid, "logstore: no directory given")
	case o.Fatal == nil:
		return o, kverr.New(kverr.Invalid, "logstore: a fatal handler is required")
	case o.SyncPacing < 0:
		return o, kverr.New(kverr.Invalid, "logstore: sync pacing of %s is negative", o.SyncPacing)
	}
	if o.FS == nil {
		o.FS = vfs.Default
	}
	if o.MemTableBytes == 0 {
		o.MemTableBytes = DefaultMemTableBytes
	}
	if o.SegmentBytes == 0 {
		o.SegmentBytes = DefaultSegmentBytes
	}
	if o.Room == nil {
		o.Room = func(uint64) bool { return true }
	}
	if o.RoomToCopy == nil {
		o.RoomToCopy = func(uint64) bool { return true }
	}
	if o.LogCacheBytes == 0 {
		o.LogCacheBytes = defaultLogCacheBytes
	}
	if o.minSweepBytes == 0 {
		o.minSweepBytes = minSweepBytes
	}
	if o.Events == nil {
		o.Events = new(dbevents.Counter)
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o, nil
}

// retriedByPebble hides from the handlers that an excise cancelled a flush, which
// Pebble begins again by itself. It is no failure.
func retriedByPebble(l *pebble.EventListener) *pebble.EventListener {
	failed := l.BackgroundError
	l.BackgroundError = func(err error) {
		if !errors.Is(err, pebble.ErrCancelledCompaction) {
			failed(err)
		}
	}
	return l
}

// pebbleOptions are tuned for a log: written once in order, read from the cache,
// and deleted by ranges from its beginning, mostly before it leaves the memtable.
func (d *DB) pebbleOptions() *pebble.Options {
	o := &pebble.Options{
		FS: pebblefix.BufferTables(pebblefix.OrderManifests(guardedFS{d.opts.FS, d})),
		// Pebble takes the memtables out of the cache: without room for them there would
		// be none for blocks.
		CacheSize: blockCacheBytes + stopMemtables*int64(d.opts.MemTableBytes),
		FileCache: d.opts.FileCache,
		// Pebble's default is its oldest format, in which a flipped byte silently ends
		// the log; this one notices, from the second WAL on (see Open).
		FormatMajorVersion:  dbformat.Version,
		MaxManifestFileSize: dbformat.MaxManifestBytes,
		MemTableSize:        d.opts.MemTableBytes,
		// Pebble keeps one more log than this for use again, each preallocated. A
		// flush writes less than the log meanwhile, so two memtables take turns.
		MemTableStopWritesThreshold: stopMemtables,
		// The sweeper keeps level 0 short, without rewriting what is alive. Few reads
		// reach the tables, and a write stall would hold up all groups.
		L0CompactionThreshold: 32,
		L0StopWritesThreshold: 1000,
		// What is compacted goes to the bottom at once, where range deletions end.
		LBaseMaxBytes: 4 << 30,
		Logger:        pebblefix.Logger{Log: d.opts.Logger.With("db", "log"), Fatal: d.fail},
		EventListener: retriedByPebble(d.events()),
	}
	// FlushDelayDeleteRange stays off, the sweeper does it: Pebble's own timer
	// would rotate the WAL of a dead database, and panic.
	// Delete-only compactions must not cut tables in two: Pebble would not notice a
	// read that fails meanwhile (see pebblefix). The sweeper excises instead.
	o.Experimental.EnableDeleteOnlyCompactionExcises = func() bool { return false }
	o.Experimental.CompactionScheduler = pebblefix.NewScheduler()
	o.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return pebble.DBCompressionNone })
	pebblefix.EnlargeTables(o, d.opts.DiskBytes)
	return o
}
