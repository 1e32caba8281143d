package cut

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/writes"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// cutIdle is how long nobody may read a cut, cutAge how old it may get: it keeps tables on the disk
	// that are of no other use.
	cutIdle = time.Minute
	cutAge  = 24 * time.Hour
	// unconfirmed is how many times as long as its writes rest a cut waits to be confirmed.
	unconfirmed = 4
	// cutReaders read at a time; each has a page in memory.
	cutReaders = 4
)

// ID names a cut.
type ID [16]byte

// Purpose says who reads a cut. A node has at most one cut for each purpose, so an export whose reader
// is slow delays no backup (BK5).
type Purpose string

// The purposes, as messages name them.
const (
	ForBackup Purpose = "backup"
	ForExport Purpose = "consistent export"
)

// Page is a part of a shard in a cut.
type Page struct {
	scan.Page
	ShardTime uint64 // at the moment of the cut
}

// Shard is a shard in a cut.
type Shard struct {
	Record  shardmap.Record
	Term    uint64
	Version uint64 // the shard's last one
	Bytes   uint64 // about what its tables take
	// Err is why the shard cannot be in the cut, though this node believes that it leads it. Then only
	// the record counts.
	Err error
}

// cut is this node's part of a moment of the whole cluster: the shards that it leads.
type cut struct {
	id        ID
	purpose   Purpose
	confirmed atomic.Bool
	urgent    atomic.Bool // see Set.BackupIsUrgent
	begun     time.Time
	held      chan struct{} // closed when the writes have rested, or could not
	// dropping is full while holds are dropped. That may wait for the disk, so mu is not held meanwhile.
	dropping chan struct{}

	mu       sync.RWMutex       // held by readers
	holds    []*writes.Hold     // nil once it is over
	released []shardmap.ShardID // among the holds, but without a view
	idle     *time.Timer        // ends it
}

// Set has the cuts of a node.
type Set struct {
	engine  *storage.Engine
	opts    Options
	readers chan struct{}

	mu struct { // before cut.mu
		sync.Mutex
		now    map[Purpose]*cut
		closed bool
	}
}

// Options configure a Set.
type Options struct {
	Name   string                // of the node, for errors
	Groups func() []*group.Group // lists the running replicas
	// AfterRead, unless it is nil, lets a test charge the time of a disk for a page. It may block.
	AfterRead func(bytes int)
}

// NewSet returns a set without cuts.
func NewSet(engine *storage.Engine, o Options) *Set {
	cs := &Set{engine: engine, opts: o, readers: make(chan struct{}, cutReaders)}
	cs.mu.now = make(map[Purpose]*cut)
	return cs
}

// Hold has the writes of all shards rest that this node leads, for at most limit, and keeps the
// shards as they are then. Confirm must follow within limit. Errors: Conflict while
// there is another cut for the purpose, NoSpace where the disk has little.
func (cs *Set) Hold(ctx context.Context, id ID, purpose Purpose, limit time.Duration) ([]Shard, error) {
	if cs.lacksSpace(purpose) {
		if !slices.ContainsFunc(cs.opts.Groups(), func(g *group.Group) bool { return g.Role().Serves() }) {
			return nil, nil // the backup needs nothing from this node
		}
		return nil, kverr.New(kverr.NoSpace, "node %s has too little disk space for a %s, which retains old SSTables until it finishes", cs.opts.Name, purpose)
	}
	c := &cut{id: id, purpose: purpose, begun: time.Now(), held: make(chan struct{}), dropping: make(chan struct{}, 1)}
	earlier, err := cs.admit(c)
	if err != nil {
		return nil, err
	}
	defer close(c.held)
	if earlier != nil {
		<-earlier.held
	}
	var (
		shards []Shard
		mu     sync.Mutex
		all    sync.WaitGroup
	)
	for _, g := range cs.opts.Groups() {
		if !g.Role().Serves() {
			continue
		}
		all.Go(func() {
			h, err := g.Writes().Hold(ctx, limit)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				shards = append(shards, Shard{Record: g.Record(), Err: err})
				return
			}
			c.holds = append(c.holds, h)
			shards = append(shards, Shard{Record: h.View.Record(), Term: h.Term(), Version: h.View.Applied().LastVersion, Bytes: h.View.EstimatedBytes()})
		})
	}
	all.Wait()
	wait := unconfirmed * limit
	if len(c.holds) == 0 {
		wait = 0
	}
	c.idle = time.AfterFunc(wait, func() { cs.end(c) })
	return shards, nil
}

// admit registers a cut. Two cuts that each paused some shards would wait for each other, so an export
// yields to a backup that is being taken. A backup lets the export that admit returns pause them first.
func (cs *Set) admit(c *cut) (earlier *cut, _ error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	rival, backup := cs.mu.now[c.purpose], cs.mu.now[ForBackup]
	switch {
	case cs.mu.closed:
		return nil, kverr.New(kverr.Closed, "raftstore: the store is stopped")
	case rival != nil:
		rival.urgent.Store(true)
		return nil, kverr.New(kverr.Conflict, "another %[1]s of this cluster has been running since %[2]s: only one %[1]s can run at a time; an interrupted %[1]s expires within %[3]s",
			c.purpose, rival.begun.UTC().Format(time.RFC3339), cutIdle)
	case backup != nil && !backup.confirmed.Load():
		return nil, kverr.New(kverr.Conflict, "a backup is taking its snapshot on node %s; retry in a moment", cs.opts.Name)
	}
	earlier = cs.mu.now[ForExport]
	cs.mu.now[c.purpose] = c
	return earlier, nil
}

func (cs *Set) all() []*cut {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return slices.Collect(maps.Values(cs.mu.now))
}

// find is the cut with this id, once its writes have rested.
func (cs *Set) find(id ID) (*cut, error) {
	for _, c := range cs.all() {
		if c.id == id {
			<-c.held
			return c, nil
		}
	}
	return nil, errCutOver
}

var errCutOver = kverr.New(kverr.Unavailable, "the backup snapshot was released: it was not read for %s, it reached the age limit of %d hours, "+
	"or the node restarted or ran low on disk space; start a new backup or export", cutIdle, cutAge/time.Hour)

// Confirm lets the writes go on, and gives up all shards but those named. Without an error these are
// as they were at the moment of the call: all that had been acknowledged is there. With one the cut is
// over.
func (cs *Set) Confirm(ctx context.Context, id ID, shards []shardmap.ShardID) error {
	c, err := cs.find(id)
	if err != nil {
		return err
	}
	holds := c.keep(shards)
	if holds == nil {
		return errCutOver
	}
	errs := make([]error, len(holds))
	var all sync.WaitGroup
	for i, h := range holds {
		all.Go(func() { errs[i] = h.Confirm(ctx) })
	}
	all.Wait()
	err = errors.Join(errs...)
	c.confirmed.Store(err == nil)
	if err != nil {
		cs.end(c)
	}
	return err
}

// keep is touch, and gives up all shards but those named.
func (c *cut) keep(shards []shardmap.ShardID) []*writes.Hold {
	c.dropExcept(shards)
	return c.touch()
}

// dropExcept gives up all shards but those named. It also waits for those that another call is dropping.
func (c *cut) dropExcept(shards []shardmap.ShardID) {
	c.dropping <- struct{}{}
	defer func() { <-c.dropping }()
	var kept, surplus []*writes.Hold
	c.mu.Lock()
	for _, h := range c.holds {
		if slices.Contains(shards, h.Shard()) {
			kept = append(kept, h)
		} else {
			surplus = append(surplus, h)
		}
	}
	c.holds = kept
	c.mu.Unlock()
	for _, h := range surplus {
		h.Drop()
	}
}

// touch has the cut last on. It returns nil when it is over, or empty.
func (c *cut) touch() []*writes.Hold {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if !c.idle.Reset(min(cutIdle, cutAge-time.Since(c.begun))) {
		return nil // it is about to end
	}
	return c.holds
}

// Keep has a cut last for another minute.
func (cs *Set) Keep(id ID) error {
	c, err := cs.find(id)
	if err == nil { // its next read may be hours away
		err = cs.yieldSpace(c)
	}
	if err == nil && c.touch() == nil {
		err = errCutOver
	}
	if err == nil && cs.nearsLowSpace() { // too costly for each read
		c.urgent.Store(true)
	}
	return err
}

// BackupIsUrgent reports whether the backup that has a cut here should finish as soon as it can: another
// backup or a purge has had to wait for it, or the disk is running out of room for it.
func (cs *Set) BackupIsUrgent() bool {
	cs.mu.Lock()
	c := cs.mu.now[ForBackup]
	cs.mu.Unlock()
	return c != nil && (c.urgent.Load() || cs.engine.Space().Level() > diskspace.OK)
}

// nearsLowSpace reports whether the retained tables have taken a fifth of the room above the low level.
// That leaves a backup time to finish before lacksSpace ends it.
func (cs *Set) nearsLowSpace() bool {
	disk := cs.engine.Space().Status()
	return disk.Known && disk.Free < disk.LowAt+4*cs.engine.State().Metrics().Table.ZombieSize
}

// lacksSpace reports whether the disk has no room for a cut. A backup is worth some of a low disk,
// because only it can end a gap in the recording (AD7). While it retains less than a quarter of the
// free space, ending it would not undo a change of the level either.
func (cs *Set) lacksSpace(purpose Purpose) bool {
	disk := cs.engine.Space().Status()
	return disk.Level > diskspace.OK && (purpose != ForBackup || cs.engine.State().Metrics().Table.ZombieSize > disk.Free/4)
}

// yieldSpace ends a cut for which the disk has no room.
func (cs *Set) yieldSpace(c *cut) error {
	if !cs.lacksSpace(c.purpose) {
		return nil
	}
	cs.end(c)
	return kverr.New(kverr.NoSpace, "node %s has too little disk space left for the %s, which retains old SSTables until it finishes", cs.opts.Name, c.purpose)
}

// Release closes the view of a shard that has been read. The cut lasts on without any views, so
// that it still excludes other backups.
func (cs *Set) Release(id ID, shard shardmap.ShardID) {
	c, err := cs.find(id)
	if err != nil {
		return
	}
	c.dropping <- struct{}{}
	defer func() { <-c.dropping }()
	if h := c.markReleased(shard); h != nil {
		h.Drop()
	}
}

func (c *cut) markReleased(shard shardmap.ShardID) *writes.Hold {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.holdOf(shard)
	if h != nil {
		c.released = append(c.released, shard)
	}
	return h
}

// holdOf returns nil unless the cut has a view of the shard. The caller holds mu.
func (c *cut) holdOf(shard shardmap.ShardID) *writes.Hold {
	i := slices.IndexFunc(c.holds, func(h *writes.Hold) bool { return h.Shard() == shard })
	if i < 0 || slices.Contains(c.released, shard) {
		return nil
	}
	return c.holds[i]
}

// Read returns the next page of a scan, with elements, of a shard of a confirmed cut. Zero Slots select
// all. A backup also gets the keys that have expired, so that an unchanged shard has the same records.
func (cs *Set) Read(ctx context.Context, id ID, spec scan.Spec, b scan.Bounds) (p Page, err error) {
	shard, slots := spec.Shard, spec.Slots
	c, err := cs.find(id)
	if err != nil {
		return p, err
	}
	select {
	case cs.readers <- struct{}{}:
		defer func() { <-cs.readers }()
	case <-ctx.Done():
		return p, kverr.New(kverr.Deadline, "wait for other reads of the backup: %w", ctx.Err())
	}
	if err := cs.yieldSpace(c); err != nil {
		return p, err
	}
	if c.touch() == nil {
		return p, errCutOver
	}
	if cs.opts.AfterRead != nil {
		defer func() { cs.opts.AfterRead(p.Bytes) }() // without the lock (M1)
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	h := c.holdOf(shard)
	switch {
	case c.holds == nil:
		return p, errCutOver
	case h == nil:
		return p, kverr.New(kverr.Invalid, "shard %d is not in this node's part of the backup", shard)
	}
	view := h.View
	spec.Slots, spec.Elements, p.ShardTime = cmp.Or(slots, view.Arc()), true, h.Now
	if c.purpose == ForExport {
		spec.Now, spec.Locked = h.Now, h.Locked
	}
	if spec.Slots.From < view.Arc().From || spec.Slots.To > view.Arc().To {
		return p, kverr.New(kverr.Invalid, "shard %d has slots %s in the backup, which do not include %s", shard, view.Arc(), slots)
	}
	if err := spec.Validate(); err != nil {
		return p, err
	}
	it, err := view.NewIter()
	if err == nil {
		p.Page, err = scan.New(spec, it).Page(b)
		err = errors.Join(err, it.Error(), it.Close())
	}
	if err != nil {
		cs.engine.ReadFailed(err)
		return p, fmt.Errorf("shard %d: read for a backup: %w", shard, err)
	}
	return p, nil
}

// Close ends the cuts for good: their tables must be let go before their database closes.
func (cs *Set) Close() {
	cs.mu.Lock()
	cs.mu.closed = true
	cs.mu.Unlock()
	for _, c := range cs.all() {
		cs.end(c)
	}
}

// End gives up what a cut keeps. One that is over already is no error.
func (cs *Set) End(id ID) {
	if c, err := cs.find(id); err == nil {
		cs.end(c)
	}
}

// end ends a cut, once nobody reads it.
func (cs *Set) end(c *cut) {
	<-c.held
	c.dropExcept(nil)
	if c.idle != nil {
		c.idle.Stop()
	}
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.mu.now[c.purpose] == c {
		delete(cs.mu.now, c.purpose)
	}
}

// Precedes returns the purpose of a cut that can still read a state from before a purge. That makes the
// cut urgent.
func (cs *Set) Precedes(floors shardmap.PurgeFloors) (_ Purpose, found bool) {
	for _, c := range cs.all() {
		if c.precedes(floors) {
			c.urgent.Store(true)
			return c.purpose, true
		}
	}
	return "", false
}

// precedes reports whether the cut can still read a state from before a purge.
func (c *cut) precedes(floors shardmap.PurgeFloors) bool {
	<-c.held
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.ContainsFunc(c.holds, func(h *writes.Hold) bool {
		return !slices.Contains(c.released, h.Shard()) && h.View.Applied().LastVersion < floors.Of(h.View.Arc())
	})
}
