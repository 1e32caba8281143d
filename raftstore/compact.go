package raftstore

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/compaction"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
)

// progressInterval is the time between two reports of progress.
const progressInterval = time.Second

// compactions is a store's state for manual compactions.
type compactions struct {
	ended atomic.Bool // since the replicas were last measured
	job   sync.WaitGroup
}

// Compact reclaims the space of everything that was deleted or overwritten before the call, in the
// state database and in the Raft logs (MT4). It calls progress every second, and returns at once when
// ctx ends or the store stops. Errors: Conflict while another one runs, NoSpace without room to work.
func (s *Store) Compact(ctx context.Context, progress func(done, total uint64)) (compaction.Result, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c := compaction.New(s.engine, compaction.Options{Name: s.opts.Name, Groups: s.Groups})
	ended, err := s.startCompaction(ctx, c)
	if err != nil {
		return compaction.Result{}, err
	}
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			progress(c.Progress())
		case err := <-ended:
			if diskspace.OutOfResources(err) && !diskspace.OutOfFiles(err) {
				err = c.ErrNoSpace()
			}
			return c.Result(), err
		case <-ctx.Done():
			return compaction.Result{}, ctx.Err()
		case <-s.engine.Context().Done():
			return compaction.Result{}, storage.ErrStopped
		}
	}
}

// startCompaction runs the compaction on a goroutine of the store, because Pebble ignores a context while its
// disk is full or hangs.
func (s *Store) startCompaction(ctx context.Context, c *compaction.Job) (<-chan error, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.stopped {
		return nil, storage.ErrStopped
	}
	if !s.engine.BeginCompaction() {
		return nil, kverr.New(kverr.Conflict, "node %s is already being compacted: wait for that command to finish", s.opts.Name)
	}
	ended := make(chan error, 1)
	s.compactions.job.Go(func() {
		err := c.Run(ctx)
		s.compactions.ended.Store(true)
		s.engine.EndCompaction()
		s.sampler.Refresh()
		ended <- err
	})
	return ended, nil
}
