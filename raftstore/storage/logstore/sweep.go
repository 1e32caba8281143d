package logstore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/pebblefix"
)

// Truncated entries are gone for readers at once and cost nothing while they are
// in the memtable. In tables Pebble would keep them until a compaction rewrites
// what lives beside them: range deletions drop tables of lower levels only, and
// a log that grows at its end makes few levels. So the sweeper excises them,
// which writes a line into the manifest and rewrites nothing.
const (
	// flushDelay: a node that has written nothing for so long flushes what it
	// truncated and sweeps, to give its disk space back.
	flushDelay = 30 * time.Second
	// maxFlushDelay bounds that for a node that always writes a little.
	maxFlushDelay = 10 * time.Minute
	// minSweepBytes: for less a manifest is not written.
	minSweepBytes = 1 << 20
	// keptLogs is how many write-ahead logs Pebble keeps for use again.
	keptLogs = stopMemtables + 1
)

// span is what of a group was truncated or retired when it was looked at.
type span struct {
	id    uint64
	group *Group // nil: the whole group
	upTo  uint64 // entries below it
}

// sweep excises after each flush, and flushes an idle database first. It returns nil when it has
// migrated the logs.
func (d *DB) sweep() error {
	var retry <-chan time.Time // of the migration
	var due dueSpans
	var idle <-chan time.Time
	var since time.Time // of the first truncation that idle is for
	var written uint64  // when idle was set
	for d.pebble != nil {
		var err error
		select {
		case <-d.migration.allowed:
			retry, err = d.tryMigration()
		case <-retry:
			retry, err = d.tryMigration()
		case <-d.flushed:
			due, err = d.sweepFlushed(due)
		case <-d.truncated:
			if idle == nil {
				idle, since, written = time.After(flushDelay), time.Now(), d.bytes.Load()
			}
		case roomToFlush := <-d.shrinkRequests:
			err = d.shrink(roomToFlush)
			if err == nil && roomToFlush {
				d.rewriteSparseTables()
			}
		case req := <-d.compactRequests:
			err = d.compact(req)
		case <-idle:
			if now := d.bytes.Load(); now != written && time.Since(since) < maxFlushDelay {
				idle, written = time.After(flushDelay), now
				continue
			}
			idle = nil
			err = d.sweepIdle()
		case <-d.dead:
			return errUnanswered
		case <-d.stop:
			return errUnanswered
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// flushEnded is called by Pebble, with its locks held. The sweeper has to hear of it at once: an
// excise cancels the next flush if that has begun.
func (d *DB) flushEnded(info pebble.FlushInfo) {
	repeated := errors.Is(info.Err, pebble.ErrCancelledCompaction) || diskspace.OutOfResources(info.Err)
	if d.opened.Load() && !repeated {
		d.flushedMemTables.Add(int64(max(1, info.Input))) // an excise in their queue has no input
		wake.Up(d.flushed)
	}
}

// dueSpans are in tables only once Pebble has flushed so many memtables. An excise before that
// would force a flush, and behind another one hold up all appends.
type dueSpans struct {
	spans     []span
	memTables int64
}

// sweepFlushed excises what is due, if it is time, and returns what is due next.
func (d *DB) sweepFlushed(due dueSpans) (dueSpans, error) {
	if d.flushedMemTables.Load() < due.memTables {
		return due, nil
	}
	if err := d.excise(due.spans); err != nil {
		return due, err
	}
	spans, err := d.truncatedSpans()
	if err != nil || len(spans) == 0 {
		return dueSpans{}, err
	}
	unflushed := d.pebble.Metrics().MemTable.Count // first: one that is flushed meanwhile counts twice
	return dueSpans{spans, d.flushedMemTables.Load() + unflushed}, nil
}

// shrink turns to a new log until none is kept: each new one takes a kept one's place,
// which the file system gives back while space is low (see diskspace).
func (d *DB) shrink(roomToFlush bool) error {
	for range keptLogs + 1 {
		m := d.pebble.Metrics()
		bytes := m.WAL.ObsoletePhysicalSize
		if roomToFlush {
			bytes += max(m.WAL.PhysicalSize, m.WAL.Size)
		}
		if bytes < d.opts.minSweepBytes {
			return nil
		}
		if err := d.sweepIdle(); err != nil {
			return err
		}
	}
	return nil
}

// sweepIdle flushes what was truncated and excises it.
func (d *DB) sweepIdle() error {
	due, err := d.truncatedSpans()
	if err != nil {
		return err
	}
	flushed, err := d.pebble.AsyncFlush()
	if err != nil {
		return fmt.Errorf("logstore: flush: %w", err)
	}
	select {
	case <-flushed:
		return d.excise(due)
	case <-d.dead:
		return errUnanswered
	case <-d.stop:
		return errUnanswered
	}
}

// truncatedSpans lists what is truncated durably.
func (d *DB) truncatedSpans() ([]span, error) {
	o := &spansOp{db: d}
	if err := d.submit(&request{op: o}); err != nil {
		return nil, err // the writer may still be filling in the spans
	}
	return o.spans, nil
}

// spansOp runs in a batch of its own, and syncs it: an excise is durable at once,
// and a boundary that came back lower would miss the entries above it.
type spansOp struct {
	db    *DB
	spans []span
}

func (o *spansOp) stage(b *batch) error {
	for _, g := range o.db.all() {
		if s := &g.state; s.boundary > g.swept {
			o.spans = append(o.spans, span{g.id, g, s.boundary})
		}
	}
	for id := range o.db.retiredLogs {
		o.spans = append(o.spans, span{id: id})
	}
	b.sync = len(o.spans) > 0
	return nil
}

func (o *spansOp) publish() {}

// excise takes truncated entries out of the tables, one group after the other, so
// that appends wait for one of them at most.
func (d *DB) excise(spans []span) error {
	for _, s := range spans {
		if err := d.submit(&request{op: &exciseOp{db: d, span: s}}); err != nil {
			return err
		}
	}
	return nil
}

// exciseOp is run by the writer, which alone knows that the log is still the one
// that was truncated, or gone: another replica's begins lower.
type exciseOp struct {
	db *DB
	span
}

func (o *exciseOp) stage(*batch) error {
	d, g := o.db, o.group
	if g == nil {
		now := d.find(o.id)
		if delete(d.retiredLogs, o.id); now != nil && now.state.exists() {
			return nil
		}
		_, err := d.exciseRange(o.id, recordKey(o.id, 0), groupEnd(o.id))
		return err
	}
	if g.state.retired || g.state.boundary < o.upTo {
		return nil
	}
	done, err := d.exciseRange(o.id, entryKey(o.id, 0), entryKey(o.id, o.upTo))
	if done {
		g.swept = o.upTo
	}
	return err
}

// exciseRange excises a range without anything live in it, when that is worth it.
func (d *DB) exciseRange(group uint64, from, to []byte) (done bool, err error) {
	bytes, err := d.pebble.EstimateDiskUsage(from, to)
	if err != nil {
		return false, fmt.Errorf("logstore: group %d: estimate truncated bytes: %w", group, err)
	}
	if bytes < d.opts.minSweepBytes {
		return false, nil
	}
	if err := pebblefix.Excise(context.Background(), d.pebble, from, to); err != nil {
		return false, fmt.Errorf("logstore: group %d: excise truncated entries: %w", group, err)
	}
	if !d.alive() {
		return false, errUnanswered // Pebble told its logger only
	}
	d.excised.Add(bytes)
	return true, nil
}

func (o *exciseOp) publish() {}

// rewriteSparseTables frees files that consist mostly of excised entries. A few live records keep
// such a file until level 0 is compacted, which needs the very writes that a low disk refuses.
func (d *DB) rewriteSparseTables() {
	if !d.alive() {
		return
	}
	m := d.pebble.Metrics()
	live := uint64(m.Total().TablesSize)
	excised := m.Table.BackingTableSize - min(m.VirtualSize(), m.Table.BackingTableSize)
	if excised < max(live, d.opts.minSweepBytes) {
		return
	}
	ctx, release := d.whileOpen(context.Background())
	defer release()
	err := d.pebble.Compact(ctx, recordKey(0, 0), groupEnd(math.MaxUint64), false)
	if err != nil && ctx.Err() == nil {
		d.opts.Logger.Warn("could not free the space of truncated log entries yet", "err", err)
	}
}

// compact answers a request. It returns only the errors that the database cannot survive.
func (d *DB) compact(req compactRequest) error {
	if !d.alive() {
		req.done <- errCompactClosed
		return nil
	}
	if req.rewrite {
		if err := d.pebble.Compact(req.ctx, recordKey(0, 0), groupEnd(math.MaxUint64), true); err != nil {
			req.done <- err
			return nil
		}
	}
	err := d.shrink(true)
	if errors.Is(err, errUnanswered) {
		req.done <- errCompactClosed
	} else {
		req.done <- err
	}
	return err
}
