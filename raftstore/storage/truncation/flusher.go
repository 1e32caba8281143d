package truncation

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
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
	// LowSpacePause is the least time between two flushes for want of disk space alone:
	// the level may change several times a second while tables are written and removed,
	// and each flush adds a table that has to be compacted.
	LowSpacePause = 5 * time.Second
	// reclaimEvery is how often deletes are compacted while writes are few.
	reclaimEvery = 30 * time.Second
	// lowSpaceShare is the part of the free space that the logs may grow by between two flushes while
	// space is low.
	lowSpaceShare = 8
)

// Options configure a Flusher. The limits mean the same as those of raftstore, but have no defaults.
type Options struct {
	// Groups lists the running replicas.
	Groups func() []*group.Group
	// ObserveLogs is told the size of all logs and its limit, for admission control.
	ObserveLogs func(bytes, limit int64)
	Logger      *slog.Logger
	Failpoints  *failpoint.Set // nil in production

	FlushBytes          int64
	FlushInterval       time.Duration
	LogBytesPerShard    int64
	MaxLogBytes         int64
	MaxRetainedLogBytes int64
	CacheBytes          int64

	// FlushBytes and FlushInterval grow with the data up to these, if they are higher.
	MaxFlushBytes    int64
	MaxFlushInterval time.Duration
}

// flushAfter returns the time and the amount of log after which a state of some size is flushed.
// Every few flushes rewrite the base level, however little they hold. A large base level therefore
// needs fewer flushes, whereas a node with little data can keep its restarts short.
func (o *Options) flushAfter(tableBytes int64) (time.Duration, uint64) {
	growth := float64(tableBytes) / float64(o.FlushBytes)
	return max(o.FlushInterval, time.Duration(min(growth*float64(o.FlushInterval), float64(o.MaxFlushInterval)))),
		uint64(max(o.FlushBytes, min(tableBytes, o.MaxFlushBytes)))
}

// Flusher decides for all groups of a node when the state database is flushed
// and how far the logs are cut (docs/design/replication.md). One flush serves all groups: what they
// had applied before it began is durable after it, so their logs may go up to
// there.
//
// It bounds three things: the log that a restart replays (FlushBytes), the log
// that followers can be served from (LogBytesPerShard) and the log on disk
// (MaxLogBytes). The state database also flushes by itself when a memtable is
// full, which serves as well; the scheduler hears of it and only cuts.
type Flusher struct {
	engine   *storage.Engine
	opts     *Options
	pins     *pins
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

// NewFlusher returns a flusher. The engine need not be open before Run.
func NewFlusher(engine *storage.Engine, o Options) *Flusher {
	p := &pins{engine: engine, opts: &o}
	return &Flusher{
		engine: engine, opts: &o, pins: p, retainer: retainer{engine: engine, opts: &o, pins: p},
		flushed: make(chan struct{}, 1), lowSpace: make(chan struct{}, 1), dirty: true,
	}
}

// SpaceLow tells the flusher that disk space has become low. It does not block.
func (f *Flusher) SpaceLow() { wake.Up(f.lowSpace) }

// Stats describe the pins of a node.
type Stats struct {
	Pins        int
	PinnedBytes int64  // of log that is kept only for them
	PinsBroken  uint64 // how often a lack of disk space has dropped some
}

// Stats returns the current figures.
func (f *Flusher) Stats() Stats {
	return Stats{Pins: len(f.pins.list()), PinnedBytes: f.pins.held(), PinsBroken: f.pins.broken.Load()}
}

func (f *Flusher) now() flushStart { return flushStart{time.Now(), f.engine.Log().Stats().Bytes} }

// BeforeFlush is called by Pebble, without its locks.
func (f *Flusher) BeforeFlush() {
	f.latest.Store(new(f.now()))
}

// FlushEnded is called by Pebble, with its locks held.
func (f *Flusher) FlushEnded() { wake.Up(f.flushed) }

// Run flushes and truncates until the engine stops or fails.
func (f *Flusher) Run() {
	tick := time.NewTicker(flushPoll)
	defer tick.Stop()
	reclaim := time.NewTicker(reclaimEvery)
	defer reclaim.Stop()
	f.own.at = time.Now()
	for {
		select {
		case <-f.engine.Context().Done():
			return
		case <-f.flushed:
			f.truncateLogs()
			f.engine.State().CheckSize(f.opts.CacheBytes)
		case <-f.lowSpace:
			f.check()
		case <-reclaim.C:
			f.reclaim()
		case now := <-tick.C:
			f.recordCommitted()
			f.dropDamage()
			released := f.retainer.update(f.opts.Groups())
			if f.pins.look(now) || released {
				f.truncateLogs()
			}
			f.check()
			f.reclaimWhileLow(now)
			f.shedHistoryForInodes()
		}
	}
}

// reclaim frees the space of deleted values. Under heavy writes Pebble's own compactions do that.
func (f *Flusher) reclaim() {
	before := f.applied
	f.applied = f.engine.AppliedBytes()
	if f.engine.Space().Level() == diskspace.OK && float64(f.applied-before) <= storage.ThrottledRate*reclaimEvery.Seconds() {
		f.engine.State().CollectGarbage()
	}
}

// check flushes when there is much to replay, when something has waited for long,
// or when the logs need room and only a flush can make it.
func (f *Flusher) check() {
	o := f.opts
	if f.logBytes() > o.MaxLogBytes {
		f.truncateLogs()
	}
	last := f.previous()
	appended := f.engine.Log().Stats().Bytes
	unflushed := appended - f.own.logBytes // at most
	pause, flushBytes := o.flushAfter(f.engine.State().TableBytes())
	if f.engine.Space().Level() > diskspace.OK {
		pause = min(pause, LowSpacePause)
		flushBytes = min(uint64(o.FlushBytes), max(f.engine.Space().Status().Free/lowSpaceShare, lowSpaceKeep))
	}
	due := appended-last.logBytes >= flushBytes ||
		(unflushed > 0 || f.dirty) && time.Since(last.at) >= pause ||
		(unflushed >= truncateStep || f.dirty) && f.logBytes() > o.MaxLogBytes
	if !due {
		f.CheckLogBound()
		return
	}
	f.flush()
}

// previous returns the flush from which FlushBytes and FlushInterval count. That of a full memtable
// serves too: each extra flush adds a sublevel to level 0, and those set the pace of compactions.
// While space is low only ours count, since they also shrink the log.
func (f *Flusher) previous() flushStart {
	if latest := f.latest.Load(); latest != nil && latest.at.After(f.own.at) && f.engine.Space().Level() == diskspace.OK {
		return *latest
	}
	return f.own
}

// flush flushes now and cuts the logs, unless the disk has no room for tables.
func (f *Flusher) flush() {
	if !f.engine.Space().TakesFlush() {
		f.engine.Log().Shrink(false)
		f.CheckLogBound()
		return
	}
	f.own, f.dirty = f.now(), false
	f.opts.Failpoints.Hit(failpoint.FlushBegun)
	if err := f.engine.Flush(); err != nil {
		// A store that dies or stops ends the scheduler; a stop flushes by itself.
		f.opts.Logger.Warn("could not flush the state database", "err", err)
		return
	}
	f.opts.Failpoints.Hit(failpoint.FlushDone)
	f.truncateLogs()
	if f.engine.Space().Level() > diskspace.OK {
		f.engine.Log().Shrink(true)
	}
}

// logBytes is what counts towards MaxLogBytes.
func (f *Flusher) logBytes() (sum int64) {
	for _, g := range f.opts.Groups() {
		sum += g.Log().Bytes() - g.Log().PinnedBytes() - g.Role().DeferredBytes()
	}
	return sum
}

// Retained is how much log each shard may keep for followers that lag.
func (f *Flusher) Retained(groups int) int64 {
	o := f.opts
	if groups == 0 {
		return o.LogBytesPerShard
	}
	// Half of the node's allowance, so that the other half is for what is not
	// durable yet and for the step between two cuts.
	keep := min(o.LogBytesPerShard, o.MaxLogBytes/2/int64(groups))
	if f.engine.Space().Level() > diskspace.OK {
		keep = min(keep, lowSpaceKeep)
	}
	return keep
}

// truncateLogs shortens every log that is longer than it may be, up to what is durable.
func (f *Flusher) truncateLogs() {
	groups := f.opts.Groups()
	f.retainer.update(groups)
	keep := f.Retained(len(groups))
	step := min(truncateStep, keep)
	entries := uint64(group.KeptEntries)
	if f.logBytes() > f.opts.MaxLogBytes || f.engine.Space().Level() > diskspace.OK {
		// So many large entries may be more than the bound, or than the disk has left.
		// Beyond it no writes are taken, and without new entries nothing would ever be
		// truncated again.
		entries = 1
	}
	for _, g := range groups {
		if g.Log().Bytes() < keep+step {
			continue
		}
		if err := g.Truncate(keep, entries); err != nil {
			f.opts.Logger.Warn("could not truncate the Raft log", "shard", g.Shard(), "err", err)
		}
	}
	f.CheckLogBound()
}

// CheckLogBound closes the node to new writes while its logs are far above their bound:
// the disk of the state database cannot keep up. The flusher and the store's tick call
// it; whichever is late is put right by the other's next look.
func (f *Flusher) CheckLogBound() {
	f.opts.ObserveLogs(f.logBytes(), f.opts.MaxLogBytes)
}

// dropDamage truncates the logs past their damaged entries, for which those must be durably applied (LS5).
func (f *Flusher) dropDamage() {
	for _, g := range f.opts.Groups() {
		wantsFlush, err := g.DropDamage()
		if err != nil {
			f.opts.Logger.Warn("could not truncate the Raft log past a damaged entry", "shard", g.Shard(), "err", err)
		}
		if wantsFlush {
			f.flush()
		}
	}
}

// recordCommitted notes in the logs how far they are applied. The state is flushed too rarely to
// witness that after a crash.
func (f *Flusher) recordCommitted() {
	indexes := make(map[*logstore.Group]uint64)
	for _, g := range f.opts.Groups() {
		if applied := g.Applied().Current().Index; applied > g.Log().Committed() {
			indexes[g.Log()] = applied
		}
	}
	if err := f.engine.Log().RecordCommitted(indexes); err != nil && !f.engine.IsStopping() {
		f.opts.Logger.Warn("could not record how far the Raft logs are committed", "err", err)
	}
}
