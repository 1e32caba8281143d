package logstore

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/internal/durable"
	"github.com/ringfort/ringfort/raftstore/storage/segments"
)

// Opening: where the logs are, and whether they have all that was acknowledged (L3).

const (
	databaseName  = "db"
	segmentsName  = "segments"
	highWaterName = "highwater"
)

// Open opens the database, creating it when Dir holds none, and checks it
// against the high-water mark (L3). Kinds of its errors: Invalid for options,
// Format for a database of another build, Internal with a *CorruptError inside
// for one that lost or damaged what it had.
//
// A missing mark is a first start only while no group is stored: creation writes
// the mark before Open returns, so groups without one mean that files were lost.
//
// It converts the logs of an earlier release. The error is NoSpace if the disk has no room for that,
// and those logs are then unchanged.
func Open(o Options) (*DB, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	d := newDB(o)
	if err := durable.MakeDir(o.FS, o.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("logstore: create %s: %w", o.Dir, err)
	}
	if err := d.prepare(); err != nil {
		close(d.released)
		return nil, errors.Join(err, d.closeStores())
	}
	d.writer = &writer{db: d, queue: d.queue, stop: d.stop, turn: make(chan struct{}, 1)}
	d.workers.Go(d.writer.run)
	d.workers.Go(d.refresh)
	d.workers.Go(d.runSweeper)
	return d, nil
}

func newDB(o Options) *DB {
	d := &DB{
		opts: o, start: time.Now(), cache: newCache(o.LogCacheBytes), members: newMembers(),
		queue: make(chan *request, queueLen), truncated: make(chan struct{}, 1), shrinkRequests: make(chan bool, 1), stop: make(chan struct{}),
		compactRequests: make(chan compactRequest),
		released:        make(chan struct{}), closed: make(chan struct{}), dead: make(chan struct{}),
	}
	d.mu.groups = make(map[uint64]*Group)
	return d
}

func (d *DB) path(name string) string { return d.opts.FS.PathJoin(d.opts.Dir, name) }

func (d *DB) segmentOptions() segments.Options {
	return segments.Options{
		FS: d.opts.FS, Dir: d.path(segmentsName), SegmentBytes: d.opts.SegmentBytes, Room: d.opts.RoomToCopy,
		Reclaimable: d.wakeSweeper, Damaged: d.noteDamage,
	}
}

// prepare opens the segments, which the first start creates.
func (d *DB) prepare() error {
	file, found, err := readHighWater(d.opts.FS, d.opts.Dir)
	if err != nil {
		return err
	}
	if !file.migrated {
		if err := convert(d.opts, file, found); err != nil {
			return err
		}
		file.migrated = true
	}
	if err := d.openSegments(file); err != nil {
		return err
	}
	d.highWater = newHighWater(d.opts.FS, d.opts.Dir, file, d.opts.Failpoints)
	d.highWater.noteMembers(d.members)
	for _, g := range d.mu.groups {
		d.highWater.note(g)
	}
	return nil
}

func (d *DB) openSegments(file highWaterFile) error {
	recovered, err := d.loadSegments(file)
	if err != nil {
		return err
	}
	// LS4: the last process may have ended between replacing the mark and syncing that.
	if err := durable.SyncDir(d.opts.FS, d.opts.Dir); err != nil {
		return fmt.Errorf("logstore: sync %s: %w", d.opts.Dir, err)
	}
	if err := d.removeStore(databaseName); err != nil {
		return err
	}
	if err := recovered.Resume(); err != nil {
		return fmt.Errorf("logstore: %w", err)
	}
	return nil
}

// loadSegments changes no file.
func (d *DB) loadSegments(file highWaterFile) (*segments.Recovered, error) {
	recovered, err := segments.Recover(d.segmentOptions())
	if err != nil {
		return nil, d.explain(fmt.Errorf("logstore: open %s: %w", d.path(segmentsName), err))
	}
	d.segments = recovered.Log
	if err := d.load(d.segments.Contents()); err != nil {
		return nil, err
	}
	for _, entry := range recovered.Flipped {
		if _, err := d.readEntry(entry.Group, entry.Index); errors.Is(err, segments.ErrNotFound) { // otherwise it notes the damage
			d.opts.Events.Corruption()
			d.opts.Logger.Warn("a truncated entry of a Raft log is damaged: check the node's disk and memory", "shard", entry.Group, "index", entry.Index)
		}
	}
	return recovered, d.checkHighWater(file)
}

// checkHighWater is rule L3.
func (d *DB) checkHighWater(file highWaterFile) error {
	if have := d.members.weight(); have < file.members {
		return corrupt(d.opts.Dir, &CorruptError{
			What: "count of retired and quarantined replicas", Have: have, Want: file.members,
		})
	}
	for group, m := range file.marks {
		g := d.mu.groups[group]
		if g == nil {
			g = &Group{id: group, db: d} // nothing of it is left
		}
		if e := g.checkMark(m); e != nil {
			e.Group = group
			return corrupt(d.opts.Dir, e)
		}
	}
	return nil
}

func (g *Group) checkMark(m highWaterMark) *CorruptError {
	s := &g.state
	switch {
	case s.last < m.last:
		return &CorruptError{What: "last index", Have: s.last, Want: m.last}
	case s.term < m.term:
		return &CorruptError{What: "current term", Have: s.term, Want: m.term}
	case s.vote.term < m.voteTerm:
		return &CorruptError{What: "term of the last vote", Have: s.vote.term, Want: m.voteTerm}
	case max(s.boundary, s.ingest.Index) < m.floor:
		return &CorruptError{What: "index before the log", Have: max(s.boundary, s.ingest.Index), Want: m.floor}
	case m.last <= s.boundary || m.last == 0:
		return nil // truncated since, replaced by a snapshot, or never created
	}
	term, err := g.termAt(m.last)
	if err != nil {
		return &CorruptError{Detail: err.Error()}
	}
	// A damaged entry has no term. It is either applied, and so the right one, or ends its replica (LS5).
	if term != m.lastTerm && term != 0 && m.lastTerm != 0 {
		return &CorruptError{What: fmt.Sprintf("term of entry %d", m.last), Have: term, Want: m.lastTerm}
	}
	return nil
}
