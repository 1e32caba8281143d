package raftstore

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/diskspace"
)

const (
	// flushPoll is how often the scheduler looks whether there is something to do
	// that no event told it of.
	flushPoll = 500 * time.Millisecond
	// truncateStep is the least that a log is cut by while there is room: a truncation
	// is a range tombstone that has to be written, flushed and compacted too.
	truncateStep = 4 << 20
	// lowSpaceKeep is what each shard keeps for followers while disk space is low.
	lowSpaceKeep = 1 << 20
	// keptEntries stay in a log while the node's logs are within their bound and disk
	// space is not low (rule L5): a follower that is slightly behind must not need a
	// snapshot.
	keptEntries = 64
	// lowSpacePause is the least time between two flushes for want of disk space alone:
	// the level may change several times a second while tables are written and removed,
	// and each flush adds a table that has to be compacted.
	lowSpacePause = 5 * time.Second
	// reclaimEvery is how often deletes are compacted while writes are few.
	reclaimEvery = 30 * time.Second
	// lowSpaceShare is the part of the free space that the logs may grow by between two flushes while
	// space is low.
	lowSpaceShare = 8
)

// flusher decides for all groups of a node when the state database is flushed
// and how far the logs are cut (ADR 0003). One flush serves all groups: what they
// had applied before it began is durable after it, so their logs may go up to
// there.
//
// It bounds three things: the log that a restart replays (FlushBytes), the log
// that followers can be served from (LogBytesPerShard) and the log on disk
// (MaxLogBytes). The state database also flushes by itself when a memtable is
// full, which serves as well; the scheduler hears of it and only cuts.
type flusher struct {
	store    *Store
	retainer retainer
	flushed  chan struct{} // capacity 1: the state database has flushed
	lowSpace chan struct{} // capacity 1: disk space has become low

	latest atomic.Pointer[flushStart] // of any flush, Pebble's included

	own       flushStart // of the last flush of ours
	dirty     bool       // the log had something to replay when the store opened
	applied   uint64     // bytes applied until the last reclaim
	reclaimed time.Time  // when space was last reclaimed because it was low
}

// flushStart is when a flush began, and how much log had been appended until then.
type flushStart struct {
	at       time.Time
	logBytes uint64
}

func newFlusher(s *Store) *flusher {
	return &flusher{store: s, retainer: retainer{store: s}, flushed: make(chan struct{}, 1), lowSpace: make(chan struct{}, 1), dirty: true}
}

func (f *flusher) now() flushStart { return flushStart{time.Now(), f.store.log.Stats().Bytes} }

// beforeFlush is called by Pebble, without its locks.
func (f *flusher) beforeFlush() {
	f.latest.Store(new(f.now()))
	f.store.historyFiles.Sync() // HF2
}

// flushEnded is called by Pebble, with its locks held.
func (f *flusher) flushEnded() { signal(f.flushed) }

func (f *flusher) run() {
	tick := time.NewTicker(flushPoll)
	defer tick.Stop()
	reclaim := time.NewTicker(reclaimEvery)
	defer reclaim.Stop()
	f.own.at = time.Now()
	for {
		select {
		case <-f.store.running.Done():
			return
		case <-f.flushed:
			f.truncateLogs()
			f.store.state.CheckSize(f.store.opts.CacheBytes)
		case <-f.lowSpace:
			f.check()
		case <-reclaim.C:
			f.reclaim()
		case now := <-tick.C:
			f.store.recordCommitted()
			released := f.retainer.update(f.store.Groups())
			if f.store.pins.look(now) || released {
				f.truncateLogs()
			}
			f.check()
			f.reclaimWhileLow(now)
			f.shedHistoryForInodes()
		}
	}
}

// reclaim frees the space of deleted values. Under heavy writes Pebble's own compactions do that.
func (f *flusher) reclaim() {
	before := f.applied
	f.applied = f.store.appliedBytes.Load()
	if f.store.space.Level() == diskspace.OK && float64(f.applied-before) <= throttledRate*reclaimEvery.Seconds() {
		f.store.state.CollectGarbage()
	}
}

// check flushes when there is much to replay, when something has waited for long,
// or when the logs need room and only a flush can make it.
func (f *flusher) check() {
	o := &f.store.opts
	if f.logBytes() > o.MaxLogBytes {
		f.truncateLogs()
	}
	last := f.previous()
	appended := f.store.log.Stats().Bytes
	unflushed := appended - f.own.logBytes // at most
	pause, flushBytes := o.FlushInterval, uint64(o.FlushBytes)
	if f.store.space.Level() > diskspace.OK {
		pause = min(pause, lowSpacePause)
		flushBytes = min(flushBytes, max(f.store.space.Status().Free/lowSpaceShare, lowSpaceKeep))
	}
	due := appended-last.logBytes >= flushBytes ||
		(unflushed > 0 || f.dirty) && time.Since(last.at) >= pause ||
		(unflushed >= truncateStep || f.dirty) && f.logBytes() > o.MaxLogBytes
	if !due {
		f.checkLogBound()
		return
	}
	f.flush()
}

// previous returns the flush from which FlushBytes and FlushInterval count. That of a full memtable
// serves too: each extra flush adds a sublevel to level 0, and those set the pace of compactions.
// While space is low only ours count, since they also shrink the log.
func (f *flusher) previous() flushStart {
	if latest := f.latest.Load(); latest != nil && latest.at.After(f.own.at) && f.store.space.Level() == diskspace.OK {
		return *latest
	}
	return f.own
}

// flush flushes now and cuts the logs, unless the disk has no room for tables.
func (f *flusher) flush() {
	if !f.store.space.TakesFlush() {
		f.store.log.Shrink(false)
		f.checkLogBound()
		return
	}
	f.own, f.dirty = f.now(), false
	f.store.opts.Failpoints.Hit(failpoint.FlushBegun)
	if err := f.store.flush(); err != nil {
		// A store that dies or stops ends the scheduler; a stop flushes by itself.
		f.store.opts.Logger.Warn("could not flush the state database", "err", err)
		return
	}
	f.store.opts.Failpoints.Hit(failpoint.FlushDone)
	f.truncateLogs()
	if f.store.space.Level() > diskspace.OK {
		f.store.log.Shrink(true)
	}
}

// logBytes is what counts towards MaxLogBytes.
func (f *flusher) logBytes() (sum int64) {
	for _, g := range f.store.Groups() {
		sum += g.log.Bytes() - g.log.PinnedBytes() - g.deferredBytes()
	}
	return sum
}

// retained is how much log each shard may keep for followers that lag.
func (f *flusher) retained(groups int) int64 {
	o := &f.store.opts
	if groups == 0 {
		return o.LogBytesPerShard
	}
	// Half of the node's allowance, so that the other half is for what is not
	// durable yet and for the step between two cuts.
	keep := min(o.LogBytesPerShard, o.MaxLogBytes/2/int64(groups))
	if f.store.space.Level() > diskspace.OK {
		keep = min(keep, lowSpaceKeep)
	}
	return keep
}

// truncateLogs shortens every log that is longer than it may be, up to what is durable.
func (f *flusher) truncateLogs() {
	groups := f.store.Groups()
	f.retainer.update(groups)
	keep := f.retained(len(groups))
	step := min(truncateStep, keep)
	entries := uint64(keptEntries)
	if f.logBytes() > f.store.opts.MaxLogBytes || f.store.space.Level() > diskspace.OK {
		// So many large entries may be more than the bound, or than the disk has left.
		// Beyond it no writes are taken, and without new entries nothing would ever be
		// truncated again.
		entries = 1
	}
	for _, g := range groups {
		if g.log.Bytes() < keep+step {
			continue
		}
		if err := g.truncate(keep, entries); err != nil {
			f.store.opts.Logger.Warn("could not truncate the Raft log", "shard", g.shard, "err", err)
		}
	}
	f.checkLogBound()
}

// checkLogBound closes the node to new writes while its logs are far above their bound:
// the disk of the state database cannot keep up. The flusher and Store.tick call
// it; whichever is late is put right by the other's next look.
func (f *flusher) checkLogBound() {
	f.store.admission.ObserveLogs(f.logBytes(), f.store.opts.MaxLogBytes)
}

// truncate cuts the group's log to about keep bytes, but never what is not
// durable in the state database, nor its last entries, so many, nor what raft has yet
// to replay: after a restart in place it begins at what was durable then, however new
// the state is.
func (g *Group) truncate(keep int64, entries uint64) error {
	return g.truncateTo(g.log.TruncationPoint(keep), entries)
}

// truncateTo is like truncate, but up to an index at most.
func (g *Group) truncateTo(index, entries uint64) error {
	applied, found, err := g.store.durableApplied(g.shard, g.Record().Arc.From)
	if err != nil {
		return fmt.Errorf("shard %d: read the durable applied index: %w", g.shard, err)
	}
	if !found { // see splitOff
		return nil
	}
	if g.isClosing() { // asked only now: a successor reads what is durable later than this did
		return nil
	}
	last, err := g.log.LastIndex()
	if err != nil {
		return err
	}
	if last <= entries {
		return nil
	}
	upTo := min(applied.Index, g.raft.AppliedIndex(), index, last-entries)
	return g.log.Truncate(upTo)
}

// flush makes the state durable unless the store is dead, dies of it or stops. The
// state database has no log of its own: what is not flushed is replayed from the
// Raft log at the next start. On a full disk it waits for space.
func (s *Store) flush() error { return s.flushWithin(context.Background()) }

// flushWithin is flush, but gives up when ctx ends.
func (s *Store) flushWithin(ctx context.Context) error {
	select {
	case <-s.stopping:
		return kverr.New(kverr.Closed, "raftstore: the store is stopping and will flush during shutdown")
	default:
		return s.state.FlushUntil(ctx, s.stopping)
	}
}

func (s *Store) isStopping() bool {
	select {
	case <-s.stopping:
		return true
	default:
		return false
	}
}

// lastFlush is that of a stop. It ends with ctx, and does not begin on a disk without
// room.
func (s *Store) lastFlush(ctx context.Context) error {
	if !s.space.TakesFlush() {
		s.opts.Logger.Warn("no disk space to flush the state database; the next start replays the Raft log", "dir", s.opts.Dir)
		return nil
	}
	return s.state.FlushUntil(ctx, nil)
}
