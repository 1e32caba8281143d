package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/dbformat"
	"github.com/ringfort/ringfort/internal/durable"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// Opening: the format, what is stored of each group, and whether that is all that was
// acknowledged (L3).

const (
	databaseName  = "db"
	highWaterName = "highwater"
)

// Open opens the database, creating it when Dir holds none, and checks it
// against the high-water mark (L3). Kinds of its errors: Invalid for options,
// Format for a database of another build, Internal with a *CorruptError inside
// for one that lost or damaged what it had.
//
// A missing mark is a first start only while no group is stored: creation writes
// the mark before Open returns, so groups without one mean that files were lost.
func Open(o Options) (*DB, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	d := &DB{
		opts: o, start: time.Now(), cache: newCache(o.LogCacheBytes), members: newMembers(),
		queue: make(chan *request, queueLen), truncated: make(chan struct{}, 1), shrinkRequests: make(chan bool, 1), flushed: make(chan struct{}, 1), stop: make(chan struct{}),
		compactRequests: make(chan compactRequest),
		released:        make(chan struct{}), closed: make(chan struct{}), dead: make(chan struct{}),
	}
	d.retiredLogs = make(map[uint64]bool)
	d.mu.groups = make(map[uint64]*Group)
	if err := durable.MakeDir(o.FS, o.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("logstore: create %s: %w", o.Dir, err)
	}
	path := o.FS.PathJoin(o.Dir, databaseName)
	if err := dbformat.Check(o.FS, path); err != nil {
		return nil, fmt.Errorf("logstore: %w", err)
	}
	if d.pebble, err = pebble.Open(path, d.pebbleOptions()); err != nil {
		return nil, fmt.Errorf("logstore: open %s: %w", path, err)
	}
	if err := d.prepare(); err != nil {
		close(d.released)
		return nil, errors.Join(err, d.pebble.Close())
	}
	d.opened.Store(true)
	if len(d.mu.groups)+len(d.retiredLogs) > 0 {
		d.wakeSweeper() // by an earlier process
	}
	d.writer = &writer{db: d, queue: d.queue, stop: d.stop, turn: make(chan struct{}, 1)}
	d.workers.Go(d.writer.run)
	d.workers.Go(d.refresh)
	d.workers.Go(d.sweep)
	return d, nil
}

// prepare does what comes between Pebble's opening and ours.
func (d *DB) prepare() error {
	if err := d.checkFormat(); err != nil {
		return err
	}
	if err := d.load(); err != nil {
		return err
	}
	file, found, err := readHighWater(d.opts.FS, d.opts.Dir)
	if err != nil {
		return err
	}
	if stored := len(d.mu.groups) + int(d.members.weight()); !found && stored > 0 {
		return corrupt(d.opts.Dir, &CorruptError{
			Detail: fmt.Sprintf("%d groups are stored and the high-water mark is missing", len(d.mu.groups)),
		})
	}
	if err := d.checkHighWater(file); err != nil {
		return err
	}
	d.highWater = newHighWater(d.opts.FS, d.opts.Dir, file, d.opts.Failpoints)
	d.highWater.noteMembers(d.members)
	for _, g := range d.mu.groups {
		d.highWater.note(g)
	}
	if !found {
		return d.highWater.write()
	}
	return nil
}

// checkFormat reads the store's format, and writes it into a new database.
func (d *DB) checkFormat() error {
	v, closer, err := d.pebble.Get(formatKey)
	if errors.Is(err, pebble.ErrNotFound) {
		return d.initialize()
	}
	if err != nil {
		return fmt.Errorf("logstore: read format: %w", err)
	}
	v = append([]byte(nil), v...)
	if err := closer.Close(); err != nil {
		return fmt.Errorf("logstore: read format: %w", err)
	}
	if len(v) != 4 {
		return corrupt(d.opts.Dir, &CorruptError{Detail: fmt.Sprintf("store format has %d bytes", len(v))})
	}
	newest := formatOf(shardmap.NewestLevel)
	got := binary.BigEndian.Uint32(v)
	if got < storeFormat || got > newest {
		hint := ""
		if got < storeFormat {
			hint = "; to move to this version, export the data with kvctl from a cluster that runs the old version and import it into a new cluster"
		}
		return kverr.New(kverr.Format, "logstore: the log database in %s has format %d, but this version supports %d to %d: "+
			"run the version that wrote it%s", d.opts.Dir, got, storeFormat, newest, hint)
	}
	d.level.Store(int32(got-storeFormat) + shardmap.FirstLevel)
	return nil
}

func (d *DB) initialize() error {
	d.level.Store(shardmap.FirstLevel)
	if err := d.pebble.Set(formatKey, binary.BigEndian.AppendUint32(nil, storeFormat), pebble.Sync); err != nil {
		return fmt.Errorf("logstore: write format: %w", err)
	}
	// The first WAL of a new database is made before the format is raised and
	// cannot tell damage from its end. A flush goes on to the second.
	if err := d.pebble.Flush(); err != nil {
		return fmt.Errorf("logstore: flush new database: %w", err)
	}
	if !d.alive() {
		return d.unanswered() // Pebble told its logger only
	}
	return nil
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
	if term != m.lastTerm {
		return &CorruptError{What: fmt.Sprintf("term of entry %d", m.last), Have: term, Want: m.lastTerm}
	}
	return nil
}

// load reads what is known of replicas, every group's records and the ends of
// its log: a few seeks for each group.
func (d *DB) load() error {
	if err := d.scan([]byte{memberSpace}, nil, d.loadMembers); err != nil {
		return err
	}
	if err := d.scan([]byte{groupSpace}, []byte{memberSpace}, d.loadGroups); err != nil {
		return err
	}
	for _, g := range d.mu.groups {
		if err := g.estimate(); err != nil {
			return err
		}
	}
	for m := range d.members.retired {
		if d.mu.groups[m.Group] == nil {
			d.retiredLogs[m.Group] = true
		}
	}
	return nil
}

// scan gives load an iterator over a range.
func (d *DB) scan(from, to []byte, load func(*pebble.Iterator) error) error {
	it, err := d.pebble.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err == nil {
		if err := load(it); err != nil {
			return errors.Join(err, it.Close())
		}
		err = errors.Join(it.Error(), it.Close())
	}
	if err != nil {
		return fmt.Errorf("logstore: read records: %w", err)
	}
	return nil
}

func (d *DB) unknownKey(key []byte) error {
	return kverr.New(kverr.Format, "logstore: %s holds the key %x, which this version does not support: "+
		"run the version that wrote it", d.opts.Dir, key)
}

func (d *DB) loadGroups(it *pebble.Iterator) (err error) {
	for ok := it.First(); ok; {
		key, known := parseKey(it.Key())
		if !known {
			return d.unknownKey(it.Key())
		}
		g := &Group{id: key.group, db: d}
		d.mu.groups[key.group] = g
		if ok, err = g.load(it); err != nil {
			return err
		}
	}
	return nil
}

// load reads the group that the iterator stands at the beginning of, and moves
// on to the next; more is false when there is none.
func (g *Group) load(it *pebble.Iterator) (more bool, err error) {
	s := &g.state
	for ok := it.Valid(); ok; ok = it.Next() {
		key, known := parseKey(it.Key())
		if !known || key.group != g.id {
			break
		}
		v, err := it.ValueAndErr()
		if err != nil {
			return false, fmt.Errorf("logstore: group %d: read record: %w", g.id, err)
		}
		if key.kind == kindEntry {
			if err := g.checkRecords(); err != nil {
				return false, err
			}
			return g.loadLog(it, key.index)
		}
		if err := g.loadRecord(key.kind, it.Key(), v); err != nil {
			return false, g.db.damaged(g.id, it.Key(), err)
		}
	}
	s.last, s.lastTerm = s.boundary, s.boundaryTerm
	return it.Valid(), g.checkRecords()
}

func (g *Group) loadRecord(k kind, key, value []byte) error {
	s := &g.state
	if k < kindBoundary || k > kindCommitted {
		return errFormat
	}
	body, err := unseal(key, value)
	if err != nil {
		return err
	}
	switch k {
	case kindBoundary:
		err = readNumbers(body, &s.boundary, &s.boundaryTerm, &s.replica)
		s.floor = s.boundary // what was found when it opened is flushed by then
	case kindTerm:
		err = readNumbers(body, &s.term)
	case kindVote:
		s.vote, err = decodeVote(body)
	case kindIngest:
		err = readNumbers(body, &s.ingest.Index, &s.ingest.Term)
	case kindCommitted:
		err = readNumbers(body, &s.commitIndex)
	}
	return err
}

// checkRecords finds records that cannot stand beside each other.
func (g *Group) checkRecords() error {
	s, detail := &g.state, ""
	switch {
	case s.boundary != 0 && g.db.members.isRetired(Member{g.id, s.replica}):
		detail = fmt.Sprintf("replica %d was retired and its log is still there", s.replica)
	case s.ingest != (Marker{}) && s.ingest.Index <= s.boundary:
		detail = fmt.Sprintf("a snapshot up to %d is being ingested into a log that begins after %d", s.ingest.Index, s.boundary)
	case s.ingest != (Marker{}) && s.boundary == 0:
		detail = "a snapshot is being ingested into a log without a boundary"
	}
	if detail != "" {
		return corrupt(g.db.opts.Dir, &CorruptError{Group: g.id, Detail: detail})
	}
	return nil
}

// estimate asks Pebble how long the log is; what it counts is on disk, since a
// database that opens flushes what it found in its WAL.
func (g *Group) estimate() error {
	s := &g.state
	bytes := uint64(0)
	if s.last > s.boundary {
		var err error
		if bytes, err = g.db.pebble.EstimateDiskUsage(entryKey(g.id, s.boundary+1), entryKey(g.id, s.last)); err != nil {
			return fmt.Errorf("logstore: group %d: estimate size: %w", g.id, err)
		}
	}
	g.sizes.restore(s.boundary, s.last, int64(bytes))
	return nil
}

// loadLog reads the ends of a log; the iterator stands at its first entry.
func (g *Group) loadLog(it *pebble.Iterator, first uint64) (more bool, err error) {
	s := &g.state
	if s.boundary == 0 || first != s.boundary && first != s.boundary+1 {
		return false, corrupt(g.db.opts.Dir, &CorruptError{Group: g.id,
			Detail: fmt.Sprintf("its log begins with entry %d and its boundary is %d", first, s.boundary)})
	}
	s.boundaryStored = first == s.boundary
	it.SeekLT(groupEnd(g.id))
	key, _ := parseKey(it.Key())
	v, err := it.ValueAndErr()
	if err != nil {
		return false, fmt.Errorf("logstore: group %d: read last entry: %w", g.id, err)
	}
	last, err := decodeEntry(v, key.index)
	if err != nil || key.kind != kindEntry {
		return false, g.db.damaged(g.id, it.Key(), errors.Join(err))
	}
	s.last, s.lastTerm = last.Index, last.Term
	return it.Next(), nil
}

// damaged is the error for a stored value that cannot be read.
func (d *DB) damaged(group uint64, key []byte, cause error) error {
	if errors.Is(cause, errFormat) {
		return kverr.New(kverr.Format, "logstore: %s: the record %x of group %d has a kind or format that this version does not support: "+
			"run the version that wrote it", d.opts.Dir, key, group)
	}
	return corrupt(d.opts.Dir, &CorruptError{Group: group, Detail: fmt.Sprintf("record %x: %v", key, cause)})
}
