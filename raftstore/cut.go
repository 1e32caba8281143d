package raftstore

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
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/state/scan"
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

// CutID names a cut.
type CutID [16]byte

// CutPurpose says who reads a cut. A node has at most one cut for each purpose, so an export whose reader
// is slow delays no backup (BK5).
type CutPurpose string

// The purposes, as messages name them.
const (
	ForBackup CutPurpose = "backup"
	ForExport CutPurpose = "consistent export"
)

// CutPage is a part of a shard in a cut.
type CutPage struct {
	scan.Page
	ShardTime uint64 // at the moment of the cut
}

// CutShard is a shard in a cut.
type CutShard struct {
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
	id        CutID
	purpose   CutPurpose
	confirmed atomic.Bool
	begun     time.Time
	held      chan struct{} // closed when the writes have rested, or could not
	// dropping is full while holds are dropped. That may wait for the disk, so mu is not held meanwhile.
	dropping chan struct{}

	mu       sync.RWMutex       // held by readers
	holds    []*hold            // nil once it is over
	released []shardmap.ShardID // among the holds, but without a view
	idle     *time.Timer        // ends it
}

// cuts has the cuts of a node.
type cuts struct {
	store   *Store
	readers chan struct{}

	mu struct { // before cut.mu
		sync.Mutex
		now    map[CutPurpose]*cut
		closed bool
	}
}

func newCuts(s *Store) *cuts {
	cs := &cuts{store: s, readers: make(chan struct{}, cutReaders)}
	cs.mu.now = make(map[CutPurpose]*cut)
	return cs
}

// HoldCut has the writes of all shards rest that this node leads, for at most limit, and keeps the
// shards as they are then. ConfirmCut must follow within limit. Errors: Conflict while
// there is another cut for the purpose, NoSpace where the disk has little.
func (s *Store) HoldCut(ctx context.Context, id CutID, purpose CutPurpose, limit time.Duration) ([]CutShard, error) {
	if s.cuts.lacksSpace(purpose) {
		if !slices.ContainsFunc(s.Groups(), (*Group).serves) {
			return nil, nil // the backup needs nothing from this node
		}
		return nil, kverr.New(kverr.NoSpace, "node %s has too little disk space for a %s, which retains old SSTables until it finishes", s.opts.Name, purpose)
	}
	c := &cut{id: id, purpose: purpose, begun: time.Now(), held: make(chan struct{}), dropping: make(chan struct{}, 1)}
	earlier, err := s.cuts.admit(c)
	if err != nil {
		return nil, err
	}
	defer close(c.held)
	if earlier != nil {
		<-earlier.held
	}
	var (
		shards []CutShard
		mu     sync.Mutex
		all    sync.WaitGroup
	)
	for _, g := range s.Groups() {
		if !g.serves() {
			continue
		}
		all.Go(func() {
			h, err := g.hold(ctx, limit)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				shards = append(shards, CutShard{Record: g.Record(), Err: err})
				return
			}
			c.holds = append(c.holds, h)
			shards = append(shards, CutShard{Record: h.view.Record(), Term: h.leads.term, Version: h.view.Applied().LastVersion, Bytes: h.view.EstimatedBytes()})
		})
	}
	all.Wait()
	wait := unconfirmed * limit
	if len(c.holds) == 0 {
		wait = 0
	}
	c.idle = time.AfterFunc(wait, func() { s.cuts.end(c) })
	return shards, nil
}

// admit registers a cut. Two cuts that each paused some shards would wait for each other, so an export
// yields to a backup that is being taken. A backup lets the export that admit returns pause them first.
func (cs *cuts) admit(c *cut) (earlier *cut, _ error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	rival, backup := cs.mu.now[c.purpose], cs.mu.now[ForBackup]
	switch {
	case cs.mu.closed:
		return nil, kverr.New(kverr.Closed, "raftstore: the store is stopped")
	case rival != nil:
		return nil, kverr.New(kverr.Conflict, "a %[1]s of node %[2]s has been running since %[3]s: only one %[1]s can run at a time; an interrupted %[1]s expires within %[4]s",
			c.purpose, cs.store.opts.Name, rival.begun.UTC().Format(time.RFC3339), cutIdle)
	case backup != nil && !backup.confirmed.Load():
		return nil, kverr.New(kverr.Conflict, "a backup is taking its snapshot on node %s; retry in a moment", cs.store.opts.Name)
	}
	earlier = cs.mu.now[ForExport]
	cs.mu.now[c.purpose] = c
	return earlier, nil
}

func (cs *cuts) all() []*cut {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return slices.Collect(maps.Values(cs.mu.now))
}

// find is the cut with this id, once its writes have rested.
func (cs *cuts) find(id CutID) (*cut, error) {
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

// ConfirmCut lets the writes go on, and gives up all shards but those named. Without an error these are
// as they were at the moment of the call: all that had been acknowledged is there. With one the cut is
// over.
func (s *Store) ConfirmCut(ctx context.Context, id CutID, shards []shardmap.ShardID) error {
	c, err := s.cuts.find(id)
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
		all.Go(func() { errs[i] = h.confirm(ctx) })
	}
	all.Wait()
	err = errors.Join(errs...)
	c.confirmed.Store(err == nil)
	if err != nil {
		s.cuts.end(c)
	}
	return err
}

// keep is touch, and gives up all shards but those named.
func (c *cut) keep(shards []shardmap.ShardID) []*hold {
	c.dropExcept(shards)
	return c.touch()
}

// dropExcept gives up all shards but those named. It also waits for those that another call is dropping.
func (c *cut) dropExcept(shards []shardmap.ShardID) {
	c.dropping <- struct{}{}
	defer func() { <-c.dropping }()
	var kept, surplus []*hold
	c.mu.Lock()
	for _, h := range c.holds {
		if slices.Contains(shards, h.group.shard) {
			kept = append(kept, h)
		} else {
			surplus = append(surplus, h)
		}
	}
	c.holds = kept
	c.mu.Unlock()
	for _, h := range surplus {
		h.drop()
	}
}

// touch has the cut last on. It returns nil when it is over, or empty.
func (c *cut) touch() []*hold {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if !c.idle.Reset(min(cutIdle, cutAge-time.Since(c.begun))) {
		return nil // it is about to end
	}
	return c.holds
}

// KeepCut has a cut last for another minute.
func (s *Store) KeepCut(id CutID) error {
	c, err := s.cuts.find(id)
	if err == nil { // its next read may be hours away
		err = s.cuts.yieldSpace(c)
	}
	if err == nil && c.touch() == nil {
		err = errCutOver
	}
	return err
}

// lacksSpace reports whether the disk has no room for a cut. A backup is worth some of a low disk,
// because only it can end a gap in the recording (AD7). While it retains less than a quarter of the
// free space, ending it would not undo a change of the level either.
func (cs *cuts) lacksSpace(purpose CutPurpose) bool {
	disk := cs.store.space.Status()
	return disk.Level > diskspace.OK && (purpose != ForBackup || cs.store.state.Metrics().Table.ZombieSize > disk.Free/4)
}

// yieldSpace ends a cut for which the disk has no room.
func (cs *cuts) yieldSpace(c *cut) error {
	if !cs.lacksSpace(c.purpose) {
		return nil
	}
	cs.end(c)
	return kverr.New(kverr.NoSpace, "node %s has too little disk space left for the %s, which retains old SSTables until it finishes", cs.store.opts.Name, c.purpose)
}

// ReleaseCut closes the view of a shard that has been read. The cut lasts on without any views, so
// that it still excludes other backups.
func (s *Store) ReleaseCut(id CutID, shard shardmap.ShardID) {
	c, err := s.cuts.find(id)
	if err != nil {
		return
	}
	c.dropping <- struct{}{}
	defer func() { <-c.dropping }()
	if h := c.markReleased(shard); h != nil {
		h.drop()
	}
}

func (c *cut) markReleased(shard shardmap.ShardID) *hold {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.holdOf(shard)
	if h != nil {
		c.released = append(c.released, shard)
	}
	return h
}

// holdOf returns nil unless the cut has a view of the shard. The caller holds mu.
func (c *cut) holdOf(shard shardmap.ShardID) *hold {
	i := slices.IndexFunc(c.holds, func(h *hold) bool { return h.group.shard == shard })
	if i < 0 || slices.Contains(c.released, shard) {
		return nil
	}
	return c.holds[i]
}

// ReadCut returns the next page of a scan, with elements, of a shard of a confirmed cut. Zero Slots select
// all. A backup also gets the keys that have expired, so that an unchanged shard has the same records.
func (s *Store) ReadCut(ctx context.Context, id CutID, spec scan.Spec, b scan.Bounds) (p CutPage, err error) {
	shard, slots := spec.Shard, spec.Slots
	c, err := s.cuts.find(id)
	if err != nil {
		return p, err
	}
	select {
	case s.cuts.readers <- struct{}{}:
		defer func() { <-s.cuts.readers }()
	case <-ctx.Done():
		return p, kverr.New(kverr.Deadline, "wait for other reads of the backup: %w", ctx.Err())
	}
	if err := s.cuts.yieldSpace(c); err != nil {
		return p, err
	}
	if c.touch() == nil {
		return p, errCutOver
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
	view := h.view
	spec.Slots, spec.Elements, p.ShardTime = cmp.Or(slots, view.Arc()), true, h.now
	if c.purpose == ForExport {
		spec.Now, spec.Locked = h.now, h.locked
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
		s.readFailed(err)
		return p, fmt.Errorf("shard %d: read for a backup: %w", shard, err)
	}
	return p, nil
}

// close ends the cuts for good: their tables must be let go before their database closes.
func (cs *cuts) close() {
	cs.mu.Lock()
	cs.mu.closed = true
	cs.mu.Unlock()
	for _, c := range cs.all() {
		cs.end(c)
	}
}

// EndCut gives up what a cut keeps. One that is over already is no error.
func (s *Store) EndCut(id CutID) {
	if c, err := s.cuts.find(id); err == nil {
		s.cuts.end(c)
	}
}

// end ends a cut, once nobody reads it.
func (cs *cuts) end(c *cut) {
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
