package raftstore

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/group/cleanup"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// smallLogBytes is the size up to which a log is not worth truncating.
	smallLogBytes = 64 << 10
	// settleTimeout is how long a compaction waits for a leader, for readers to release tables, and for
	// members to report that they have the log.
	settleTimeout = 5 * time.Second
	settlePoll    = 20 * time.Millisecond
	// progressInterval is the time between two reports of progress.
	progressInterval = time.Second
)

// Compacted is the result of [Store.Compact].
type Compacted struct {
	Before, After Databases
	Warnings      []string // why some space may not have been reclaimed
}

// compactions is a store's state for manual compactions.
type compactions struct {
	running atomic.Bool
	ended   atomic.Bool // since the replicas were last measured
	job     sync.WaitGroup
}

// compaction is one call of [Store.Compact].
type compaction struct {
	store       *Store
	done, total atomic.Uint64
	result      Compacted
}

// Compact reclaims the space of everything that was deleted or overwritten before the call, in the
// state database and in the Raft logs (MT4). It calls progress every second, and returns at once when
// ctx ends or the store stops. Errors: Conflict while another one runs, NoSpace without room to work.
func (s *Store) Compact(ctx context.Context, progress func(done, total uint64)) (Compacted, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c := &compaction{store: s}
	ended, err := c.start(ctx)
	if err != nil {
		return Compacted{}, err
	}
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			progress(c.done.Load(), c.total.Load())
		case err := <-ended:
			if diskspace.OutOfResources(err) && !diskspace.OutOfFiles(err) {
				err = c.errNoSpace()
			}
			return c.result, err
		case <-ctx.Done():
			return Compacted{}, ctx.Err()
		case <-s.running.Done():
			return Compacted{}, errStoreStopped
		}
	}
}

// start runs the compaction on a goroutine of the store, because Pebble ignores a context while its
// disk is full or hangs.
func (c *compaction) start(ctx context.Context) (<-chan error, error) {
	s := c.store
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.stopped {
		return nil, errStoreStopped
	}
	if !s.compactions.running.CompareAndSwap(false, true) {
		return nil, kverr.New(kverr.Conflict, "node %s is already being compacted: wait for that command to finish", s.opts.Name)
	}
	ended := make(chan error, 1)
	s.compactions.job.Go(func() {
		err := c.run(ctx)
		s.compactions.ended.Store(true)
		s.compactions.running.Store(false)
		s.sampler.refresh()
		ended <- err
	})
	return ended, nil
}

func (c *compaction) run(ctx context.Context) error {
	s := c.store
	c.result.Before = c.measure()
	if err := c.checkSpace(ctx); err != nil {
		return err
	}
	c.catchUp(ctx)
	if err := c.awaitReclaimed(ctx); err != nil {
		return err
	}
	if err := c.awaitUnindexed(ctx); err != nil {
		return err
	}
	if err := s.flushWithin(ctx); err != nil {
		return err
	}
	// The logs come first, because they free much and need little.
	if err := c.compactLogs(ctx); err != nil {
		return fmt.Errorf("compact the Raft logs: %w", err)
	}
	// What a snapshot still sees is carried into the last level, which Rewrite does not revisit.
	if !settles(ctx, func() bool { return s.state.Metrics().Snapshots.Count == 0 }) {
		c.warn("a backup, scan, verification or snapshot was running, so old data that it reads may stay until nearby keys are written")
	}
	complete, err := s.state.Rewrite(ctx, func(done, total uint64) error {
		c.done.Store(done)
		c.total.Store(total)
		return c.checkSpace(ctx)
	})
	if err != nil {
		return fmt.Errorf("compact the state database: %w", err)
	}
	if !complete {
		c.warn("background compactions kept replacing tables, so some were skipped; compact again when the node is less busy")
	}
	if !settles(ctx, func() bool {
		now := c.measure()
		c.result.After = now
		return replacedBytes(now.State)+replacedBytes(now.Log) == 0
	}) {
		c.warn("a backup, scan, verification or snapshot may still hold old data, which is freed when it has finished")
	}
	return ctx.Err()
}

// catchUp waits until the replicas have applied all acknowledged writes. A follower may not have
// learned yet that the latest deletes are committed.
func (c *compaction) catchUp(ctx context.Context) {
	groups := c.store.Groups()
	errs := make([]error, len(groups))
	var all sync.WaitGroup
	for i, g := range groups {
		all.Go(func() {
			settles(ctx, func() bool { // an election may be in progress
				_, errs[i] = g.await(ctx, replica.ReadSpec{Level: replica.Linearizable, AnyReplica: true})
				return errs[i] == nil
			})
		})
	}
	all.Wait()
	for i, err := range errs {
		if err != nil {
			c.warn("the replica of shard %d could not catch up, so it may lack recent deletes: %v", groups[i].shard, err)
		}
	}
}

// awaitReclaimed waits for the elements of deleted collections, which leaders remove in the background.
func (c *compaction) awaitReclaimed(ctx context.Context) error {
	for _, g := range c.store.Groups() {
		done, err := cleanup.Await(ctx, statedb.Read(c.store.state), g.Record().Arc)
		if err != nil {
			return fmt.Errorf("look for deleted collections in shard %d: %w", g.shard, err)
		}
		if !done {
			c.warn("the leader of shard %d has not removed the elements of all deleted collections yet; compact again later", g.shard)
			break
		}
	}
	return nil
}

// awaitUnindexed does the same for the stale entries of the expiration index.
func (c *compaction) awaitUnindexed(ctx context.Context) error {
	if !feature.Unindexing.EnabledAt(c.store.Level()) {
		return nil
	}
	var shards []shardmap.Arc
	for _, g := range c.store.Groups() {
		shards = append(shards, g.Record().Arc)
	}
	done, err := cleanup.AwaitUnindexed(ctx, statedb.Read(c.store.state), shards)
	if err != nil {
		return fmt.Errorf("look for earlier TTLs in the expiration index: %w", err)
	}
	if !done {
		c.warn("the leaders have not removed the earlier TTLs of all rewritten and deleted keys yet; compact again later")
	}
	return nil
}

// compactLogs truncates the logs that all members have, and frees their files. The other logs stay as
// they are, so that a compaction never makes a replica need a snapshot.
func (c *compaction) compactLogs(ctx context.Context) error {
	s := c.store
	points := make(map[*Group]uint64)
	groups := slices.DeleteFunc(slices.Clone(s.Groups()), func(g *Group) bool { return g.log.Bytes() <= smallLogBytes })
	for _, g := range groups {
		points[g] = g.applied.Load().index
	}
	needed := func(g *Group) bool { return g.trans.RetainFrom() <= points[g] }
	settles(ctx, func() bool { return !slices.ContainsFunc(groups, needed) })
	for _, g := range groups {
		if needed(g) {
			c.warn("the Raft log of shard %d was kept, because another replica may still need it", g.shard)
		} else if err := g.truncateTo(points[g], 1); err != nil && !g.isClosing() {
			return err
		}
	}
	// The logs of all groups share their tables, so they can only be rewritten together.
	var kept uint64
	for _, g := range s.Groups() {
		kept += uint64(g.log.Bytes())
	}
	rewrite := c.hasRoomFor(kept)
	if !rewrite {
		c.warn("the Raft logs were not rewritten, because the disk has no room for a copy of their remaining entries")
	}
	defer s.space.DiscardOldLogs()()
	return s.log.Compact(ctx, rewrite)
}

// checkSpace stops a compaction that would fill the disk. Each step frees the tables that it has
// read, unless a long reader such as a backup holds them.
func (c *compaction) checkSpace(ctx context.Context) error {
	fits := settles(ctx, func() bool { return c.hasRoomFor(replacedBytes(c.store.state.Metrics())) })
	if err := ctx.Err(); err != nil || fits {
		return err
	}
	return c.errNoSpace()
}

// hasRoomFor reports whether the disk can spare so many bytes for a while.
func (c *compaction) hasRoomFor(bytes uint64) bool {
	space := c.store.space.Status()
	spare := space.Free - min(space.Free, space.LowAt)
	if space.Level > diskspace.OK {
		spare = space.Free / 8
	}
	return c.store.space.TakesFlush() && (!space.Known || bytes <= spare)
}

func (c *compaction) errNoSpace() error {
	return kverr.New(kverr.NoSpace, "node %s has too little disk space to continue the compaction: "+
		"wait for running backups and scans, which hold old tables, or free some space first (docs/operate/disk.md)", c.store.opts.Name)
}

func (c *compaction) measure() Databases {
	d := Databases{At: time.Now(), State: c.store.state.Metrics()}
	d.Log, _ = c.store.log.Metrics() // nil once it is closed
	return d
}

func (c *compaction) warn(format string, args ...any) {
	c.result.Warnings = append(c.result.Warnings, fmt.Sprintf(format, args...))
}

// replacedBytes is the size of the tables that have been compacted but not deleted yet.
func replacedBytes(m *pebble.Metrics) uint64 {
	if m == nil {
		return 0
	}
	return m.Table.Local.ObsoleteSize + m.Table.Local.ZombieSize
}

// settles reports whether a condition holds within settleTimeout.
func settles(ctx context.Context, holds func() bool) bool {
	for began := time.Now(); !holds(); {
		if time.Since(began) >= settleTimeout || clock.Sleep(ctx, settlePoll) != nil {
			return false
		}
	}
	return true
}
