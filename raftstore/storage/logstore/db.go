package logstore

import (
	"errors"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/histogram"
)

// DB is the log database of a node. It is safe for concurrent use.
type DB struct {
	opts      Options
	start     time.Time
	pebble    *pebble.DB
	cache     *cache
	highWater *highWaterWriter

	members *members

	writer          *writer
	queue           chan *request
	truncated       chan struct{} // 1: entries were truncated since the sweeper looked
	shrinkRequests  chan bool     // 1: see Shrink
	compactRequests chan compactRequest
	flushed         chan struct{}  // 1: Pebble has flushed since the sweeper looked
	stop            chan struct{}  // closed when the last caller has left
	workers         sync.WaitGroup // writer, high-water mark and sweeper
	users           sync.WaitGroup // callers inside
	released        chan struct{}  // closed by Close: ends who waits on a dead database
	closed          chan struct{}  // closed at Close's end
	closeErr        error          // readable after closed

	retiredLogs map[uint64]bool // writer only: groups whose log may still be in tables

	level atomic.Int32 // the cluster's

	opened  atomic.Bool // from here on a failing log file is the end (guardedFS)
	failing atomic.Bool
	dead    chan struct{}
	cause   error // readable after dead

	pendingSince          atomic.Int64 // 1 + nanoseconds after start; 0: none
	syncs, entries, bytes atomic.Uint64
	flushedMemTables      atomic.Int64
	excised               atomic.Uint64
	usage                 atomic.Pointer[usage]
	syncTimes             histogram.Histogram
	lastSync              atomic.Int64 // its duration
	syncBefore            atomic.Int64 // that of the one before it

	mu struct {
		sync.Mutex
		closing bool
		groups  map[uint64]*Group
	}
}

// Info is what the database holds of a group.
type Info struct {
	// Boundary and BoundaryTerm: below them nothing exists (L1). 0 without a log.
	Boundary     uint64
	BoundaryTerm uint64
	// FirstIndex and LastIndex as raft sees them: FirstIndex is the boundary, and
	// so is LastIndex while no entry follows. State applied below Boundary cannot
	// be continued from this log.
	FirstIndex  uint64
	LastIndex   uint64
	CurrentTerm uint64
	Exists      bool    // something is stored
	Replica     uint64  // whose log it is; 0 without one
	Bytes       int64   // of log after the boundary, see Group.Bytes
	Ingest      *Marker // the snapshot that is being ingested (L2), nil for none
	Quarantined string  // why Replica is in quarantine, empty when it is not
}

// Group returns the group's log, stored or not yet; the same pointer until its
// replica is retired. It stays in memory: ask for groups of this node only.
func (d *DB) Group(group uint64) *Group {
	d.mu.Lock()
	defer d.mu.Unlock()
	g := d.mu.groups[group]
	if g == nil {
		g = &Group{id: group, db: d}
		d.mu.groups[group] = g
	}
	return g
}

// find returns nil for a group that nobody has asked for.
func (d *DB) find(group uint64) *Group {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.groups[group]
}

func (d *DB) all() []*Group {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Values(d.mu.groups))
}

// Groups lists the groups of which something is stored, in order.
func (d *DB) Groups() []uint64 {
	var ids []uint64
	for _, g := range d.all() {
		if s := g.readState(); s.exists() {
			ids = append(ids, g.id)
		}
	}
	slices.Sort(ids)
	return ids
}

// Info describes a group; the zero Info when nothing is stored.
func (d *DB) Info(group uint64) Info {
	g := d.find(group)
	if g == nil {
		return Info{}
	}
	g.mu.RLock()
	s, bytes := g.state, g.sizes.bytes()
	g.mu.RUnlock()
	if s.retired {
		return Info{}
	}
	info := Info{
		Boundary: s.boundary, BoundaryTerm: s.boundaryTerm,
		FirstIndex: s.boundary, LastIndex: s.last, CurrentTerm: s.term,
		Exists: s.exists(), Replica: s.replica, Bytes: bytes,
	}
	if s.ingest != (Marker{}) {
		info.Ingest = &s.ingest
	}
	info.Quarantined, _ = d.members.quarantine(Member{group, s.replica})
	return info
}

// NearStall reports, by a result of Metrics, whether the last memtable is half full while the one
// before is still being flushed. When it is full all appends wait, and raft's heartbeats behind them.
func (d *DB) NearStall(m *pebble.Metrics) bool {
	all := stopMemtables * d.opts.MemTableBytes
	return m != nil && m.MemTable.Size >= all && m.WAL.Size >= all-d.opts.MemTableBytes/2
}

// Metrics are Pebble's; false when the database is dead or closed. It may wait
// for the disk: Pebble collects them under locks that it holds over I/O. The size of
// the write-ahead log is that of all its files, as they are on disk.
func (d *DB) Metrics() (*pebble.Metrics, bool) {
	if d.enter() != nil {
		return nil, false
	}
	defer d.users.Done()
	return d.metrics(), true
}

// LastSyncTime is how long the latest sync took.
func (d *DB) LastSyncTime() time.Duration { return time.Duration(d.lastSync.Load()) }

// SyncTime is how long syncs take at present: the shorter of the latest two, so that a single
// sync that hung does not count.
func (d *DB) SyncTime() time.Duration {
	return time.Duration(min(d.lastSync.Load(), d.syncBefore.Load()))
}

// OldestPendingSync is how long the oldest write has waited for the disk, 0 when
// none is waiting. An idle database syncs a probe each second, so a hung disk
// shows without work (D1).
func (d *DB) OldestPendingSync() time.Duration {
	since := d.pendingSince.Load()
	if since == 0 {
		return 0
	}
	return max(time.Since(d.start)-time.Duration(since-1), 1)
}

// enter lets a caller use the database until it calls users.Done.
func (d *DB) enter() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.closing || !d.alive() {
		return errUnanswered
	}
	d.users.Add(1)
	return nil
}

// submit has the writer serve a request and waits for its answer. When the queue is full it
// waits for room.
func (d *DB) submit(r *request) error {
	if err := d.enter(); err != nil {
		return err
	}
	defer d.users.Done()
	r.at = time.Now()
	r.done = make(chan error, 1)
	if !d.writer.serveHere(r) {
		select {
		case d.queue <- r:
		case <-d.dead:
			return errUnanswered
		}
	}
	select {
	case err := <-r.done:
		return err
	case <-d.dead:
		return errUnanswered
	}
}

// Close answers what was accepted, then closes; a second call waits for the
// first. It waits for the disk. On a dead database it ends those who wait there
// and returns the cause.
func (d *DB) Close() error {
	d.mu.Lock()
	again := d.mu.closing
	d.mu.closing = true
	d.mu.Unlock()
	if again {
		<-d.closed
		return d.closeErr
	}
	close(d.released)
	d.users.Wait()
	close(d.stop)
	d.workers.Wait()
	if d.alive() {
		d.writeHighWater()
	}
	err := d.pebble.Close()
	if !d.alive() {
		err = errors.Join(d.unanswered(), err)
	}
	d.closeErr = err
	close(d.closed)
	return err
}

// Stats are totals since Open, but for LogBytes and DiskBytes, which are what is
// there now. Four are Pebble's, as of the last second in which the
// database was written to: asking Pebble can wait for a hung disk.
type Stats struct {
	Syncs    uint64 // synced commits, probes of an idle disk not counted
	Entries  uint64 // entries they made durable
	Bytes    uint64 // bytes of all commits, as batches
	LogBytes int64  // bytes of log of all groups, see Group.Bytes
	// SyncTimes are those of all synced commits, probes included: from handing the
	// batch to Pebble until it is durable.
	SyncTimes histogram.Snapshot

	// Of Pebble:
	WALBytes     uint64 // written to the write-ahead log
	FlushBytes   uint64 // written by flushes
	CompactBytes uint64 // written by compactions
	DiskBytes    uint64 // that the database takes on disk
	ExcisedBytes uint64 // of truncated entries taken out of tables
}

type usage struct {
	wal, flush, compact, disk uint64
}

// Stats returns the totals.
func (d *DB) Stats() Stats {
	s := Stats{
		Syncs: d.syncs.Load(), Entries: d.entries.Load(), Bytes: d.bytes.Load(),
		SyncTimes: d.syncTimes.Snapshot(),
	}
	s.ExcisedBytes = d.excised.Load()
	for _, g := range d.all() {
		s.LogBytes += g.Bytes()
	}
	if u := d.usage.Load(); u != nil {
		s.WALBytes, s.FlushBytes, s.CompactBytes, s.DiskBytes = u.wal, u.flush, u.compact, u.disk
	}
	return s
}

// metrics are Pebble's, with the write-ahead log as it is on disk. Pebble has its newest
// file as it was when it was opened, and knows of no blocks that are not written yet.
func (d *DB) metrics() *pebble.Metrics {
	m := d.pebble.Metrics()
	bytes, err := d.logFiles()
	if err != nil { // the next look will tell
		bytes = max(m.WAL.PhysicalSize, m.WAL.Size) + m.WAL.ObsoletePhysicalSize
	}
	m.WAL.PhysicalSize, m.WAL.ObsoletePhysicalSize = bytes, 0
	return m
}

// logFiles is what the files of the write-ahead log take on disk, the ones that are kept to
// be written over included.
func (d *DB) logFiles() (bytes uint64, err error) {
	fs, dir := d.opts.FS, d.opts.FS.PathJoin(d.opts.Dir, databaseName)
	names, err := fs.List(dir)
	if err != nil {
		return 0, err
	}
	for _, name := range names {
		if !isLog(name) {
			continue
		}
		info, err := fs.Stat(fs.PathJoin(dir, name))
		if errors.Is(err, os.ErrNotExist) {
			continue // removed meanwhile
		}
		if err != nil {
			return 0, err
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok {
			bytes += uint64(stat.Blocks) * 512 // always of that size
		} else {
			bytes += uint64(info.Size()) // in memory
		}
	}
	return bytes, nil
}

// measure asks Pebble for its figures.
func (d *DB) measure() {
	m := d.metrics()
	u := &usage{wal: m.WAL.BytesWritten, disk: m.DiskSpaceUsage()}
	for _, l := range m.Levels {
		u.flush += l.TableBytesFlushed + l.BlobBytesFlushed
		u.compact += l.TableBytesCompacted + l.BlobBytesCompacted
	}
	d.usage.Store(u)
}
