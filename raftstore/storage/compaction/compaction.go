package compaction

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/cleanup"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// smallLogBytes is the size up to which a log is not worth truncating.
	smallLogBytes = 64 << 10
	// settleTimeout is how long a compaction waits for a leader, for readers to release tables, and for
	// members to report that they have the log.
	settleTimeout = 5 * time.Second
	settlePoll    = 20 * time.Millisecond
)

// Result is the result of a compaction.
type Result struct {
	Before, After storage.Databases
	Warnings      []string // why some space may not have been reclaimed
}

// Job is one manual compaction of a node.
type Job struct {
	engine      *storage.Engine
	opts        Options
	done, total atomic.Uint64
	result      Result
}

// Options configure a Job.
type Options struct {
	Name   string                // of the node, for errors
	Groups func() []*group.Group // lists the running replicas
}

// New returns a job that can be run once.
func New(engine *storage.Engine, o Options) *Job { return &Job{engine: engine, opts: o} }

// Progress returns how much of the state database has been rewritten. It may be called during Run.
func (c *Job) Progress() (done, total uint64) { return c.done.Load(), c.total.Load() }

// Result is valid once Run has returned.
func (c *Job) Result() Result { return c.result }

// Run compacts the logs and the state. It may outlast ctx while the disk is full or stalled.
func (c *Job) Run(ctx context.Context) error {
	c.result.Before = c.engine.Metrics()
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
	if err := c.engine.FlushWithin(ctx); err != nil {
		return err
	}
	// The logs come first, because they free much and need little.
	if err := c.compactLogs(ctx); err != nil {
		return fmt.Errorf("compact the Raft logs: %w", err)
	}
	// What a snapshot still sees is carried into the last level, which Rewrite does not revisit.
	if !settles(ctx, func() bool { return c.engine.State().Metrics().Snapshots.Count == 0 }) {
		c.warn("a backup, scan, verification or snapshot was running, so old data that it reads may stay until nearby keys are written")
	}
	complete, err := c.engine.State().Rewrite(ctx, func(done, total uint64) error {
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
		now := c.engine.Metrics()
		c.result.After = now
		return replacedBytes(now.State)+replacedBytes(now.Log) == 0
	}) {
		c.warn("a backup, scan, verification or snapshot may still hold old data, which is freed when it has finished")
	}
	return ctx.Err()
}

// catchUp waits until the replicas have applied all acknowledged writes. A follower may not have
// learned yet that the latest deletes are committed.
func (c *Job) catchUp(ctx context.Context) {
	groups := c.opts.Groups()
	errs := make([]error, len(groups))
	var all sync.WaitGroup
	for i, g := range groups {
		all.Go(func() {
			settles(ctx, func() bool { // an election may be in progress
				_, errs[i] = g.Reads().Await(ctx, replica.ReadSpec{Level: replica.Linearizable, AnyReplica: true})
				return errs[i] == nil
			})
		})
	}
	all.Wait()
	for i, err := range errs {
		if err != nil {
			c.warn("the replica of shard %d could not catch up, so it may lack recent deletes: %v", groups[i].Shard(), err)
		}
	}
}

// awaitReclaimed waits for the elements of deleted collections, which leaders remove in the background.
func (c *Job) awaitReclaimed(ctx context.Context) error {
	for _, g := range c.opts.Groups() {
		done, err := cleanup.Await(ctx, statedb.Read(c.engine.State()), g.Record().Arc)
		if err != nil {
			return fmt.Errorf("look for deleted collections in shard %d: %w", g.Shard(), err)
		}
		if !done {
			c.warn("the leader of shard %d has not removed the elements of all deleted collections yet; compact again later", g.Shard())
			break
		}
	}
	return nil
}

// awaitUnindexed does the same for the stale entries of the expiration index.
func (c *Job) awaitUnindexed(ctx context.Context) error {
	var shards []shardmap.Arc
	for _, g := range c.opts.Groups() {
		shards = append(shards, g.Record().Arc)
	}
	done, err := cleanup.AwaitUnindexed(ctx, statedb.Read(c.engine.State()), shards)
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
func (c *Job) compactLogs(ctx context.Context) error {
	points := make(map[*group.Group]uint64)
	groups := slices.DeleteFunc(slices.Clone(c.opts.Groups()), func(g *group.Group) bool { return g.Log().Bytes() <= smallLogBytes })
	for _, g := range groups {
		points[g] = g.Applied().Current().Index
	}
	needed := func(g *group.Group) bool { return g.Role().Transport().RetainFrom() <= points[g] }
	settles(ctx, func() bool { return !slices.ContainsFunc(groups, needed) })
	for _, g := range groups {
		if needed(g) {
			c.warn("the Raft log of shard %d was kept, because another replica may still need it", g.Shard())
		} else if err := g.TruncateTo(points[g], 1); err != nil && !g.Applied().IsClosing() {
			return err
		}
	}
	// The logs of all groups share their files, so they can only be rewritten together.
	var kept uint64
	for _, g := range c.opts.Groups() {
		kept += uint64(g.Log().Bytes())
	}
	rewrite := c.hasRoomFor(kept)
	if !rewrite {
		c.warn("the Raft logs were not rewritten, because the disk has no room for a copy of their remaining entries")
	}
	return c.engine.Log().Compact(ctx, rewrite)
}

// checkSpace stops a compaction that would fill the disk. Each step frees the tables that it has
// read, unless a long reader such as a backup holds them.
func (c *Job) checkSpace(ctx context.Context) error {
	fits := settles(ctx, func() bool { return c.hasRoomFor(replacedBytes(c.engine.State().Metrics())) })
	if err := ctx.Err(); err != nil || fits {
		return err
	}
	return c.ErrNoSpace()
}

// hasRoomFor reports whether the disk can spare so many bytes for a while.
func (c *Job) hasRoomFor(bytes uint64) bool {
	space := c.engine.Space().Status()
	spare := space.Free - min(space.Free, space.LowAt)
	if space.Level > diskspace.OK {
		spare = space.Free / 8
	}
	return c.engine.Space().TakesFlush() && (!space.Known || bytes <= spare)
}

// ErrNoSpace returns the error for a compaction that has no room to continue.
func (c *Job) ErrNoSpace() error {
	return kverr.New(kverr.NoSpace, "node %s has too little disk space to continue the compaction: "+
		"wait for running backups and scans, which hold old tables, or free some space first (docs/operate/disk.md)", c.opts.Name)
}

func (c *Job) warn(format string, args ...any) {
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
