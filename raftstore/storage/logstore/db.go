package logstore

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/histogram"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/segments"
)

// DB is the log database of a node. It is safe for concurrent use.
type DB struct {
	opts      Options
	start     time.Time
	cache     *cache
	highWater *highWaterWriter

	members *members

	segments *segments.Log
	// pebble takes its place where the logs of an earlier release are only read: see loadPebble.
	pebble *pebble.DB

	writer          *writer
	queue           chan *request
	truncated       chan struct{} // 1: entries were truncated since the sweeper looked
	shrinkRequests  chan bool     // 1: see Shrink
	compactRequests chan compactRequest
	stop            chan struct{}  // closed when the last caller has left
	workers         sync.WaitGroup // writer, high-water mark and sweeper
	users           sync.WaitGroup // callers inside
	released        chan struct{}  // closed by Close: ends who waits on a dead database
	closed          chan struct{}  // closed at Close's end
	closeErr        error          // readable after closed

	level atomic.Int32 // the cluster's

	failing atomic.Bool
	dead    chan struct{}
	cause   error // readable after dead

	pendingSince          atomic.Int64 // 1 + nanoseconds after start; 0: none
	syncs, entries, bytes atomic.Uint64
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
	if d.alive() && d.writeHighWater() {
		d.endSegment()
	}
	err := d.closeStores()
	if !d.alive() {
		err = errors.Join(d.unanswered(), err)
	}
	d.closeErr = err
	close(d.closed)
	return err
}

// endSegment spares the next start the frames of this run, in which damage is harder to attribute to
// an entry than in a sealed segment (SG8). A disk without room goes without.
func (d *DB) endSegment() {
	if !d.opts.Room(0) {
		return
	}
	if err := d.segments.EndSegment(); err != nil && !diskspace.OutOfResources(err) {
		d.fail(fmt.Errorf("logstore: end the last segment: %w", err))
	}
}

// Stats are totals since Open, but for LogBytes, which is what is there now.
type Stats struct {
	Syncs    uint64 // synced commits, probes of an idle disk not counted
	Entries  uint64 // entries they made durable
	Bytes    uint64 // bytes of all commits, as batches
	LogBytes int64  // bytes of log of all groups, see Group.Bytes
	// SyncTimes are those of all synced commits, probes included: from handing the
	// batch to the disk until it is durable.
	SyncTimes histogram.Snapshot
}

// Stats returns the totals.
func (d *DB) Stats() Stats {
	s := Stats{
		Syncs: d.syncs.Load(), Entries: d.entries.Load(), Bytes: d.bytes.Load(),
		SyncTimes: d.syncTimes.Snapshot(),
	}
	for _, g := range d.all() {
		s.LogBytes += g.Bytes()
	}
	return s
}
