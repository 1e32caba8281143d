package logstore

import (
	"context"
	"errors"
	"math"
	"sync"

	"github.com/ringfort/ringfort/internal/kverr"
)

// compactRequest is a call of Compact. The sweeper serves it, because Close waits for the sweeper.
type compactRequest struct {
	ctx     context.Context
	rewrite bool
	done    chan error // capacity 1
}

var errCompactClosed = kverr.New(kverr.Closed, "logstore: the database was closed during a compaction")

// Compact frees the space of all truncated entries, and replaces the write-ahead logs as Shrink does.
// One live entry keeps an excised table on the disk. With rewrite, such tables are freed too, which
// needs room for a copy of all live entries.
func (d *DB) Compact(ctx context.Context, rewrite bool) error {
	ctx, release := d.whileOpen(ctx)
	defer release()
	req := compactRequest{ctx, rewrite, make(chan error, 1)}
	select {
	case d.compactRequests <- req:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select { // the sweeper may wait for a flush until there is space or the database is closed
	case err := <-req.done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// whileOpen returns a context that also ends when the database fails or is closed.
func (d *DB) whileOpen(parent context.Context) (ctx context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(parent)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		select {
		case <-d.dead:
		case <-d.stop:
		case <-ctx.Done():
		}
		cancel(errCompactClosed)
	})
	return ctx, func() {
		cancel(nil)
		watcher.Wait()
	}
}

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
