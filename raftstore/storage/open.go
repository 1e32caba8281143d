package storage

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// OpenDisk creates the directories and measures the free space. All later I/O goes through fs, which
// is Options.FS or wraps it. spaceChanged is called when the level of free space changes.
func (e *Engine) OpenDisk(fs vfs.FS, spaceChanged func(diskspace.Level)) error {
	o := &e.opts
	if err := makeDurableDirs(o.FS, o.Dir); err != nil {
		return err
	}
	e.unguarded = fs
	e.space = diskspace.New(diskspace.Options{
		FS: fs, Dir: o.Dir, LowBytes: o.LowSpaceBytes, BallastBytes: o.BallastBytes, FullTimeout: o.FullDiskTimeout,
		Changed: spaceChanged, Logger: o.Logger,
	})
	o.MemTableBytes = e.fitDisk(o.MemTableBytes)
	return nil
}

// Callbacks are handed to the background work of the databases, and may be called while those open.
// All but Purged are required.
type Callbacks struct {
	// See statedb.Options.
	BeforeFlush, Flushed func()
	Damaged              func(pebble.DataCorruptionInfo)

	// The key index covers SlotsWithData, and pauses while NearStall is true.
	SlotsWithData func() keyindex.Slots
	NearStall     func() bool

	// See history.Options.
	HistoryLimits func() history.Limits
	HistoryTime   func(shardmap.Arc) uint64
	Purged        func() shardmap.PurgeFloors
}

// OpenDatabases opens both databases and what belongs to them. After an error nothing is open.
func (e *Engine) OpenDatabases(c Callbacks) (err error) {
	e.space.SetExpendable(e.unopenedHistory())
	if err := e.space.MayOpen(); err != nil {
		return err
	}
	fs := e.space.FS()
	e.cache = pebble.NewCache(e.opts.blockCacheBytes())
	e.files = pebble.NewFileCache(4, e.opts.MaxOpenTables)
	e.log, err = logstore.Open(logstore.Options{
		FS: fs, Dir: fs.PathJoin(e.opts.Dir, "log"), BeforeSync: e.opts.BeforeSync,
		SyncPacing: e.opts.SyncPacing, Logger: e.opts.Logger, Events: e.opts.LogEvents, Fatal: e.Fatal, Failpoints: e.opts.Failpoints,
		SegmentBytes: e.segmentBytes(), Room: e.hasSpare, RoomToCopy: e.space.TakesCopy, RoomToConvert: e.hasFree,
	})
	if err == nil {
		// Replicas write the formats of OldestLevel as soon as they start, so older releases must be shut out first.
		err = e.log.RaiseLevel(shardmap.OldestLevel)
		if err == nil {
			err = e.openState(fs, &c)
		}
		if err != nil {
			err = errors.Join(err, e.log.Close())
		}
	}
	if err != nil {
		// Pebble does not wait for a goroutine that it started in a failed Open (v2.1.7,
		// collectTableStats), which panics on a file cache that is gone.
		time.Sleep(failedOpenWait)
		e.files.Unref()
		e.cache.Unref()
	}
	return err
}

// openState opens the state database and what belongs to it, or nothing.
func (e *Engine) openState(fs vfs.FS, c *Callbacks) (err error) {
	if err := e.openHistory(c); err != nil {
		return err
	}
	e.state, err = statedb.Open(statedb.Options{
		FS: fs, Dir: fs.PathJoin(e.opts.Dir, "state"), Cache: e.cache, Tables: e.files, MemTableBytes: e.MemTableBytes(),
		DiskBytes: e.space.Status().Total, Budget: e.Budget(), Logger: e.opts.Logger, Events: e.opts.StateEvents,
		Processors: runtime.GOMAXPROCS(0), LowSpace: func() bool { return e.space.Level() > diskspace.OK },
		Fatal: e.Fatal, Flushed: c.Flushed, Damaged: c.Damaged, Failed: e.died, Stopping: e.stopping,
		UnlimitedMemTables: e.opts.UnlimitedMemTables,
		BeforeFlush: func() {
			c.BeforeFlush()
			e.history.Sync() // HF2
		},
	})
	if err == nil {
		e.dropDeadTables()
		if err = errors.Join(e.openSnapshots(), e.openIndex(c)); err != nil {
			err = errors.Join(err, e.state.Close())
		}
	}
	if err != nil {
		e.history.Close()
	}
	return err
}

// failedOpenWait is how long goroutines of a failed Open have to end.
const failedOpenWait = 100 * time.Millisecond

// openSnapshots prepares what sends and receives snapshots.
func (e *Engine) openSnapshots() (err error) {
	e.snapshotRate = snapshot.NewLimiter(e.opts.SnapshotBytesPerSecond)
	source := snapshot.SourceOptions{
		DB: e.state.DB, Options: e.state.Options(), Limiter: e.snapshotRate, Budget: e.Budget(),
		FileBytes: e.opts.SnapshotFileBytes, PieceBytes: e.opts.SnapshotPieceBytes, Failpoints: e.opts.Failpoints, AfterRead: e.opts.AfterSnapshotRead,
	}
	e.source, e.sending = snapshot.NewSource(source), snapshot.NewViews(e.opts.Nonce)
	e.staging, err = snapshot.OpenStaging(snapshot.StagingOptions{
		FS: e.space.FS(), Dir: e.opts.FS.PathJoin(e.opts.Dir, "staging"), Nonce: e.opts.Nonce, MaxIncoming: MaxSnapshots,
		TableFormat: uint32(e.state.TableFormat()), Room: e.space.Room, Logger: e.opts.Logger, Failpoints: e.opts.Failpoints,
	})
	return err
}

func (e *Engine) openIndex(c *Callbacks) (err error) {
	e.index, err = keyindex.Open(keyindex.Options{
		DB: e.state, KnownKeysBytes: e.opts.knownKeysBytes(), Wanted: c.SlotsWithData, Flush: e.FlushWithin, Logger: e.opts.Logger,
		Paused: func() bool { return e.space.Level() > diskspace.OK || c.NearStall() },
		Idle:   func() bool { return e.Budget().Pressure() == 0 },
	})
	if err != nil {
		return fmt.Errorf("raftstore: %w", err)
	}
	if !e.opts.NoKeyIndex {
		e.index.Enable()
	}
	return nil
}

// unopenedHistory bypasses the space guard, which would spend the ballast on history and wait for space.
func (e *Engine) unopenedHistory() history.Unopened {
	return history.Unopened{FS: e.unguarded, Dir: e.opts.FS.PathJoin(e.opts.Dir, "history")}
}

func (e *Engine) openHistory(c *Callbacks) (err error) {
	files := e.unopenedHistory()
	e.history, err = history.Open(history.Options{
		FS: files.FS, Dir: files.Dir, Limits: c.HistoryLimits, Now: c.HistoryTime, Purged: c.Purged, Logger: e.opts.Logger,
	})
	if err != nil {
		return err
	}
	e.space.SetExpendable(e.history) // HF7
	return nil
}

// dropDeadTables frees space when a node starts with too little for a compaction (AD4).
func (e *Engine) dropDeadTables() {
	if e.space.Level() < diskspace.Critical {
		return
	}
	bytes, err := e.state.DropDeadTables(context.Background())
	if err != nil {
		e.opts.Logger.Warn("could not remove all tables that hold only deleted data", "err", err)
	}
	if bytes > 0 {
		e.opts.Logger.Info("disk space is critical: removed the tables that held only deleted data", "bytes", bytes)
	}
}

const (
	// memTableShare of the disk is what a memtable may have, at least
	// smallestMemTable. Full ones are written to tables, and must find room for that
	// after space has become low (5 % of the disk); a log is written ahead of each, and
	// up to five of those are on the disk.
	memTableShare    = 64
	smallestMemTable = 8 << 20
	// tinyDiskShare applies below 256 MiB, where one smallestMemTable and its log would take all the
	// space between low and critical.
	tinyDiskShare = 32
)

// fitDisk is the size of a memtable that suits the disk, at most what is wanted.
func (e *Engine) fitDisk(wanted uint64) uint64 {
	total := e.space.Status().Total
	if total == 0 { // it does not tell
		return wanted
	}
	return min(wanted, max(total/memTableShare, smallestMemTable), total/tinyDiskShare)
}

const (
	// segmentShare of the disk is what a segment of the log may have. About a dozen segments can be
	// empty or spare, and together they stay within the 5 % at which space is low.
	segmentShare    = 256
	smallestSegment = 64 << 10
)

func (e *Engine) segmentBytes() int {
	total := e.space.Status().Total
	if total == 0 { // it does not tell
		return logstore.DefaultSegmentBytes
	}
	return int(min(max(total/segmentShare, smallestSegment), logstore.DefaultSegmentBytes))
}

// hasSpare reports whether so many more bytes would not make the disk low.
func (e *Engine) hasSpare(bytes uint64) bool {
	space := e.space.Status()
	return !space.Known || space.Level == diskspace.OK && space.Free >= space.LowAt+bytes
}

// hasFree reports whether so many bytes fit on the disk at all, with a little room for small files.
func (e *Engine) hasFree(bytes uint64) bool {
	space := e.space.Status()
	return !space.Known || space.Free >= bytes+1<<20
}

// makeDurableDirs makes the directories of both databases so that a power cut
// cannot take a directory away with the synced files in it.
func makeDurableDirs(fs vfs.FS, dir string) error {
	for _, sub := range []string{"log", "state"} {
		if err := fs.MkdirAll(fs.PathJoin(dir, sub), 0o700); err != nil {
			return fmt.Errorf("raftstore: create %s: %w", fs.PathJoin(dir, sub), err)
		}
	}
	for _, d := range []string{dir, fs.PathDir(dir)} {
		f, err := fs.OpenDir(d)
		if err != nil {
			return fmt.Errorf("raftstore: open directory %s: %w", d, err)
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			return fmt.Errorf("raftstore: sync directory %s: %w", d, err)
		}
	}
	return nil
}

// MaxSnapshots is how many new snapshots a node sends at a time, and how many it receives. It allows
// for two moves of data shards, beside which the system shard must not wait.
const MaxSnapshots = 3

// knownKeysBytes is the part of CacheBytes in which the key index remembers recently written keys.
// The upper limit keeps the pauses in which that set grows short.
func (o Options) knownKeysBytes() int64 { return min(o.CacheBytes/32, 128<<20) }

// blockCacheBytes is the size of the state database's block cache. Pebble takes memtables
// out of it, so it has room for those that there may be before puts are refused. It does not grow
// for large ones.
func (o Options) blockCacheBytes() int64 {
	return o.CacheBytes - o.knownKeysBytes() + (statedb.StopMemTables-1)*int64(o.MemTableBytes)
}
