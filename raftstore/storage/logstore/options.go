package logstore

import (
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/dbevents"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
)

// Options say where the database is and how it behaves. Zero means the default
// where one is named.
type Options struct {
	// FS holds everything. Default: the machine's file system.
	FS vfs.FS
	// Dir is created when missing, its parent must be durable. The database is
	// Dir/segments, and the high-water mark Dir/highwater.
	Dir string
	// SegmentBytes is the size of a segment. Default: DefaultSegmentBytes.
	SegmentBytes int
	// Room reports whether so many more bytes would not make the disk low. RoomToCopy asks the same for
	// a copy that frees more than it takes, and may therefore use the reserve. Default: always.
	Room, RoomToCopy func(bytes uint64) bool
	// RoomToConvert asks the same for the copy of an earlier release's logs. Nothing else writes
	// meanwhile, so it may use all free space. Default: always.
	RoomToConvert func(bytes uint64) bool
	// SyncPacing is how long a sync waits for other groups that took part in the
	// last two; 0 is never. It saves fsyncs and costs up to that much latency.
	SyncPacing time.Duration
	// LogCacheBytes bounds the entries kept in memory for raft to read again, all
	// groups together. Default 64 MiB; negative is no cache.
	LogCacheBytes int64
	// Failpoints are for crash tests; nil does nothing.
	Failpoints *failpoint.Set
	// Events counts the damage that is found. Default: not kept.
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
}

// DefaultSegmentBytes bounds what a start reads, and is large enough that the three syncs with which a
// segment begins do not matter.
const DefaultSegmentBytes = 32 << 20

const defaultLogCacheBytes = 64 << 20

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
	if o.SegmentBytes == 0 {
		o.SegmentBytes = DefaultSegmentBytes
	}
	if o.Room == nil {
		o.Room = func(uint64) bool { return true }
	}
	if o.RoomToCopy == nil {
		o.RoomToCopy = func(uint64) bool { return true }
	}
	if o.RoomToConvert == nil {
		o.RoomToConvert = func(uint64) bool { return true }
	}
	if o.LogCacheBytes == 0 {
		o.LogCacheBytes = defaultLogCacheBytes
	}
	if o.Events == nil {
		o.Events = new(dbevents.Counter)
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o, nil
}
