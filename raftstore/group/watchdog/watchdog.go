package watchdog

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/electiontimer"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// watchedPerTick bounds what one tick looks at; the next one goes on from there.
	watchedPerTick = 256
	// slowSync is from when on a pending log sync explains everything. The stall detector
	// acts on that (rule D1).
	slowSync = time.Second
	// A follower that answers and does not move although its leader has more: its leader
	// ends the calls to it after interruptAfter; it restarts itself after
	// restartSelfAfter; its leader hands the leadership over after stepDownAfter.
	interruptAfter   = 10 * time.Second
	restartSelfAfter = 15 * time.Second
	stepDownAfter    = 25 * time.Second
	// minStallTimeout is the least that stallTimeout is.
	minStallTimeout = 5 * time.Second
)

// Watchdog looks for replicas that make no progress without a visible reason, and
// restarts them or moves their leadership. Raft has states that it cannot leave by
// itself, and there may be more than those that are known; each known one is prevented
// where it arises, so this is for the rest.
//
//   - A leader that refuses writes because a leadership transfer got stuck
//     (upstream #696) is restarted in place.
//   - A leader whose proposals are not committed although a majority of the voters
//     answers it and has disk space hands over; if it still leads then, it is restarted.
//   - A leader ends its calls to a follower that answers and does not move; if
//     that does not help it hands the leadership over or is restarted.
//   - A follower that hears its leader and does not move while the leader's
//     commit index does is restarted.
//
// It does nothing while the disk is slow, when time has jumped over several of its
// ticks (a process that was stopped) or when the store is being stopped. Each remedy
// is counted, logged with its reason, and tried on one replica at most once a
// minute, half as often each time it has to be repeated. One runs at a time.
type Watchdog struct {
	engine    *storage.Engine
	opts      Options
	ended     chan shardmap.NodeID // see Succeed
	counters  struct{ stuckTransfers, commitStalls, stuckFollowers, laggingReplicas atomic.Uint64 }
	pending   func() time.Duration // how long the oldest log sync has waited
	isolation isolation
	remedies  sync.WaitGroup
	idle      chan struct{} // capacity 1, empty while a remedy runs

	// Below is the watchdog goroutine's alone.

	last   time.Time // the latest tick
	next   int       // where the latest tick stopped
	checks map[shardmap.ShardID]*replicaCheck
}

// replicaCheck is what the watchdog remembers of one replica.
type replicaCheck struct {
	group      *group.Group // a new one after a restart
	leadership *role.Leadership
	commit     uint64
	applied    uint64
	moved      time.Time // when one of the two last rose, or there was nothing to wait for
	asked      time.Time // when raft was last asked for its transfer flag
	followers  map[raft.ServerID]*stuckFollower
	backoffs   map[remedy]*repeats
}

// stuckFollower is a follower that has less than its leader and does not move.
type stuckFollower struct {
	acked, committed uint64
	since            time.Time
	interrupted      bool
}

// remedy is a kind of action, named in the log by what it is for.
type remedy string

const (
	remedyStuckTransfer remedy = "stuck leadership transfer"
	remedyCommitStall   remedy = "proposals are not committed"
	remedyInterrupt     remedy = "follower is not making progress"
	remedyStepDown      remedy = "follower is still not making progress"
	remedyRestartSelf   remedy = "this follower is not making progress"
)

// Options configure a Watchdog. All are required.
type Options struct {
	// Groups lists the running replicas.
	Groups func() []*group.Group
	// Restart stops a replica, calls meanwhile and opens the replica again.
	Restart  func(g *group.Group, why string, meanwhile func() error) error
	Network  *transport.Network
	Election *electiontimer.Setting
	Logger   *slog.Logger
}

// New returns a watchdog for an open engine. Run and RunSuccession do its work.
func New(engine *storage.Engine, o Options) *Watchdog {
	w := &Watchdog{
		engine: engine, opts: o, pending: engine.Log().OldestPendingSync,
		ended: make(chan shardmap.NodeID, 1), idle: make(chan struct{}, 1), checks: make(map[shardmap.ShardID]*replicaCheck),
	}
	w.idle <- struct{}{}
	return w
}

// Wait waits for the remedy that may still be running after Run has returned.
func (w *Watchdog) Wait() { w.remedies.Wait() }

// Stats count what the watchdog has acted on.
type Stats struct{ StuckTransfers, CommitStalls, StuckFollowers, LaggingReplicas uint64 }

// Stats returns the current totals.
func (w *Watchdog) Stats() Stats {
	c := &w.counters
	return Stats{c.stuckTransfers.Load(), c.commitStalls.Load(), c.stuckFollowers.Load(), c.laggingReplicas.Load()}
}

// every is the time between two ticks.
func (w *Watchdog) every() time.Duration {
	return max(w.opts.Election.Timeout()/2, 50*time.Millisecond)
}

// transferTimeout and stallTimeout are how long a leader may go without a commit
// although it has something to commit.
func (w *Watchdog) transferTimeout() time.Duration { return 3 * w.opts.Election.Timeout() }

func (w *Watchdog) stallTimeout() time.Duration {
	return max(10*w.opts.Election.Timeout(), minStallTimeout)
}

// Run watches the replicas until the engine stops or fails.
func (w *Watchdog) Run() {
	period := w.every()
	tick := time.NewTicker(period)
	defer tick.Stop()
	for {
		select {
		case <-w.engine.Context().Done():
			return
		case <-tick.C:
			w.tick(time.Now())
		}
		if now := w.every(); now != period {
			period = now
			tick.Reset(period)
		}
	}
}

func (w *Watchdog) tick(now time.Time) {
	late := !w.last.IsZero() && now.Sub(w.last) > 4*w.every()
	w.last = now
	if late || w.pending() >= slowSync {
		// Whatever stood still had a reason: all times begin again.
		for _, c := range w.checks {
			c.reset(now)
		}
		return
	}
	groups := w.opts.Groups()
	if w.next >= len(groups) {
		w.next = 0
		w.forgetRemoved(groups)
	}
	seen := groups[w.next:min(w.next+watchedPerTick, len(groups))]
	w.next += len(seen)
	for _, g := range seen {
		w.examine(g, now)
	}
}

// forgetRemoved forgets replicas that are gone. One that is being restarted is not in
// the table either; what is forgotten of it is only how often a remedy may be
// repeated, and restart has a limit of its own.
func (w *Watchdog) forgetRemoved(groups []*group.Group) {
	if len(w.checks) <= len(groups) {
		return
	}
	here := make(map[shardmap.ShardID]bool, len(groups))
	for _, g := range groups {
		here[g.Shard()] = true
	}
	for shard := range w.checks {
		if !here[shard] {
			delete(w.checks, shard)
		}
	}
}

func (w *Watchdog) examine(g *group.Group, now time.Time) {
	c := w.checks[g.Shard()]
	if c == nil {
		c = &replicaCheck{backoffs: make(map[remedy]*repeats)}
		w.checks[g.Shard()] = c
	}
	// A muted replica is the stall detector's.
	if t := g.Role().Leadership(); c.group != g || c.leadership != t || g.Health().Muted() {
		c.group, c.leadership = g, t
		c.reset(now)
	}
	if commit, applied := g.Role().Raft().CommitIndex(), g.Applied().Current().Index; commit != c.commit || applied != c.applied {
		c.commit, c.applied, c.moved = commit, applied, now
	}
	if c.leadership != nil {
		w.examineLeader(c, now)
		w.examineFollowers(c, now)
	} else {
		w.examineSelf(c, now)
	}
}

// reset begins all times again.
func (c *replicaCheck) reset(now time.Time) {
	c.moved, c.asked, c.followers = now, now, nil
}

// examineLeader looks for proposals that are not committed. A leader that is not
// ready has one too, unless it still asks for the voters' clocks. While an entry is
// being applied the stall detector decides whether that takes too long.
func (w *Watchdog) examineLeader(c *replicaCheck, now time.Time) {
	entries, bytes := c.group.Writes().Proposals().InFlight(c.leadership.Term)
	if entries == 0 || c.group.Applying() || c.group.Role().QuorumCatchesUp(c.moved) {
		c.moved = now
		return
	}
	stood := now.Sub(c.moved)
	if stood < w.transferTimeout() || c.group.Role().Transferring() || !c.group.Role().HasQuorum(c.leadership) {
		return
	}
	switch {
	case stood >= w.stallTimeout()+timeToSend(bytes):
		w.apply(c, remedyCommitStall, now, stood, func() outcome { return w.resolveCommitStall(c.group) })
	case now.Sub(c.asked) >= w.transferTimeout():
		w.apply(c, remedyStuckTransfer, now, stood, func() outcome { return w.restartStuckTransfer(c.group) })
	}
}

// timeToSend allows for a slow line to each follower, half a MiB in a second.
func timeToSend(bytes int) time.Duration { return time.Duration(bytes) * time.Second >> 19 }

// examineFollowers looks for followers that answer and do not move although this
// leader has more.
func (w *Watchdog) examineFollowers(c *replicaCheck, now time.Time) {
	g, term := c.group, c.leadership.Term
	last := g.Role().Raft().LastIndex()
	g.Role().Transport().Followers(func(id raft.ServerID, f transport.Progress) {
		alive := f.Term == term && time.Since(f.LastContact) <= w.opts.Election.Timeout()
		if !alive || f.Snapshot || f.Declines() || f.Acked >= last && f.Committed >= c.commit {
			delete(c.followers, id)
			return
		}
		v := c.followers[id]
		if v == nil || v.acked != f.Acked || v.committed != f.Committed {
			if c.followers == nil {
				c.followers = make(map[raft.ServerID]*stuckFollower)
			}
			c.followers[id] = &stuckFollower{acked: f.Acked, committed: f.Committed, since: now}
		}
	})
	t := c.leadership
	for id, v := range c.followers {
		if _, member := g.Role().Transport().FollowerProgress(id); !member {
			delete(c.followers, id)
			continue
		}
		stood := now.Sub(v.since)
		switch {
		case stood >= stepDownAfter && g.Role().Votes(id): // nothing waits for a learner
			w.apply(c, remedyStepDown, now, stood, func() outcome { return w.stepDownFor(g, t, id) })
		case stood >= interruptAfter && !v.interrupted:
			v.interrupted = w.apply(c, remedyInterrupt, now, stood, func() outcome { return w.interruptCalls(g, id) })
		}
	}
}

// examineSelf looks whether this replica, though it hears its leader, stays where
// it is while the leader commits. A snapshot on its way explains that.
func (w *Watchdog) examineSelf(c *replicaCheck, now time.Time) {
	g := c.group
	heard := g.Role().Transport().KnownCommit()
	if heard.Term != g.Role().Raft().CurrentTerm() || time.Since(heard.At) > w.opts.Election.Timeout() ||
		heard.Index <= c.commit || g.Role().Transport().Receiving() || g.Role().Transport().Declining() || g.Role().Transport().Deferring() {
		c.moved = now
		return
	}
	if stood := now.Sub(c.moved); stood >= restartSelfAfter {
		w.apply(c, remedyRestartSelf, now, stood, func() outcome { return w.restartLagging(g) })
	}
}
