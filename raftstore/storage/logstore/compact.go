package logstore

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/segments"
)

// compactRequest is a call of Compact. The sweeper serves it, because Close waits for the sweeper.
type compactRequest struct {
	ctx     context.Context
	rewrite bool
	done    chan error // capacity 1
}

var errCompactClosed = kverr.New(kverr.Closed, "logstore: the database was closed during a compaction")

// Compact does what Shrink does, and waits for it. With rewrite, it also replaces every file that has
// both live and truncated entries, which needs room for a copy of the live ones.
func (d *DB) Compact(ctx context.Context, rewrite bool) error {
	ctx, release := d.whileOpen(ctx)
	defer release()
	req := compactRequest{ctx, rewrite, make(chan error, 1)}
	select {
	case d.compactRequests <- req:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select { // the sweeper may wait for the disk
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

// Shrink gives disk space back, soon: that of truncated entries, and the files that are kept to be
// written over. If the disk has no room for a flush, it frees only what needs no copying.
func (d *DB) Shrink(roomToFlush bool) {
	select {
	case d.shrinkRequests <- roomToFlush:
	default:
	}
}

// runSweeper frees space until the database is closed or dead.
func (d *DB) runSweeper() {
	if err := d.cleanSegments(); !errors.Is(err, errUnanswered) {
		d.fail(err)
	}
}

// cleanSegments returns errUnanswered unless the segments have failed.
func (d *DB) cleanSegments() error {
	open, release := d.whileOpen(context.Background())
	defer release()
	for {
		req, effort := compactRequest{ctx: open, done: make(chan error, 1)}, segments.Thorough
		select {
		case <-d.truncated:
			effort = segments.Routine
			if !d.opts.Room(0) { // spare files are not worth their space, and Shrink does the copying
				effort = segments.WithoutCopying
			}
		case roomToFlush := <-d.shrinkRequests:
			if !roomToFlush {
				effort = segments.WithoutCopying
			}
		case req = <-d.compactRequests:
			if req.rewrite {
				effort = segments.Complete
			}
		case <-open.Done():
			return errUnanswered
		}
		err := d.segments.Clean(req.ctx, effort)
		if errors.Is(err, segments.ErrNoRoom) {
			err = kverr.New(kverr.NoSpace, "logstore: %w: free some disk space first", err)
		}
		req.done <- err
		switch {
		case err == nil, errors.Is(err, context.Cause(req.ctx)), errors.Is(err, segments.ErrNoRoom):
		case diskspace.OutOfResources(err): // if a write has failed, so does the next of the writer (SG7)
			d.opts.Logger.Warn("could not free the space of truncated log entries yet", "err", err)
		default:
			return fmt.Errorf("logstore: free the space of truncated entries: %w", err)
		}
	}
}
