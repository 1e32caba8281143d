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
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	watcher.Go(func() {
		select {
		case <-d.dead:
		case <-d.stop:
		case <-ctx.Done():
		}
		cancel(errCompactClosed)
	})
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
