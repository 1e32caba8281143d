package raftstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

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

// watchdog looks for replicas that make no progress without a visible reason, and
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
type watchdog struct {
	store    *Store
	pending  func() time.Duration // how long the oldest log sync has waited
	remedies sync.WaitGroup
	idle     chan struct{} // capacity 1, empty while a remedy runs

	// Below is the watchdog goroutine's alone.

	last   time.Time // the latest tick
	next   int       // where the latest tick stopped
	checks map[shardmap.ShardID]*replicaCheck
}

// replicaCheck is what the watchdog remembers of one replica.
type replicaCheck struct {
	group      *Group // a new one after a restart
	leadership *leadership
	commit     uint64
	applied    uint64
	moved      time.Time // when one of the two last rose, or there was nothing to wait for
	asked      time.Time // when raft was last asked for its transfer flag
	followers  map[raft.ServerID]*stuckFollower
	backoffs   map[remedy]*backoff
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

func newWatchdog(s *Store) *watchdog {
	pending := func() time.Duration { return s.log.OldestPendingSync() } // s.log is opened later
	w := &watchdog{store: s, pending: pending, idle: make(chan struct{}, 1), checks: make(map[shardmap.ShardID]*replicaCheck)}
	w.idle <- struct{}{}
	return w
}

// every is the time between two ticks.
func (w *watchdog) every() time.Duration {
	return max(w.store.election.Timeout()/2, 50*time.Millisecond)
}

// transferTimeout and stallTimeout are how long a leader may go without a commit
// although it has something to commit.
func (w *watchdog) transferTimeout() time.Duration { return 3 * w.store.election.Timeout() }

func (w *watchdog) stallTimeout() time.Duration {
	return max(10*w.store.election.Timeout(), minStallTimeout)
}

func (w *watchdog) run() {
	period := w.every()
	tick := time.NewTicker(period)
	defer tick.Stop()
	for {
		select {
		case <-w.store.running.Done():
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

func (w *watchdog) tick(now time.Time) {
	late := !w.last.IsZero() && now.Sub(w.last) > 4*w.every()
	w.last = now
	if late || w.pending() >= slowSync {
		// Whatever stood still had a reason: all times begin again.
		for _, c := range w.checks {
			c.reset(now)
		}
		return
	}
	groups := w.store.Groups()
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
func (w *watchdog) forgetRemoved(groups []*Group) {
	if len(w.checks) <= len(groups) {
		return
	}
	here := make(map[shardmap.ShardID]bool, len(groups))
	for _, g := range groups {
		here[g.shard] = true
	}
	for shard := range w.checks {
		if !here[shard] {
			delete(w.checks, shard)
		}
	}
}

func (w *watchdog) examine(g *Group, now time.Time) {
	c := w.checks[g.shard]
	if c == nil {
		c = &replicaCheck{backoffs: make(map[remedy]*backoff)}
		w.checks[g.shard] = c
	}
	// A muted replica is the stall detector's.
	if t := g.leadership.Load(); c.group != g || c.leadership != t || g.health.Muted() {
		c.group, c.leadership = g, t
		c.reset(now)
	}
	if commit, applied := g.raft.CommitIndex(), g.applied.Load().index; commit != c.commit || applied != c.applied {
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
func (w *watchdog) examineLeader(c *replicaCheck, now time.Time) {
	entries, bytes := c.group.proposals.inFlight(c.leadership.term)
	if entries == 0 || c.group.applying.Load() || c.group.quorumCatchesUp(c.moved) {
		c.moved = now
		return
	}
	stood := now.Sub(c.moved)
	if stood < w.transferTimeout() || c.group.transferring.Load() || !c.group.hasQuorum(c.leadership) {
		return
	}
	switch {
	case stood >= w.stallTimeout()+timeToSend(bytes):
		w.apply(c, remedyCommitStall, now, stood, c.group.resolveCommitStall)
	case now.Sub(c.asked) >= w.transferTimeout():
		w.apply(c, remedyStuckTransfer, now, stood, c.group.restartStuckTransfer)
	}
}

// quorumCatchesUp reports whether a follower that the quorum needs has come closer to this leader's log
// since some time, or has a reason not to. Another leader would have to wait for it just the same.
func (g *Group) quorumCatchesUp(since time.Time) (catchesUp bool) {
	g.trans.Followers(func(_ raft.ServerID, f transport.Progress) {
		catchesUp = catchesUp || f.Needed && (f.Moved.After(since) || f.Snapshot || f.Declines())
	})
	return catchesUp
}

// timeToSend allows for a slow line to each follower, half a MiB in a second.
func timeToSend(bytes int) time.Duration { return time.Duration(bytes) * time.Second >> 19 }

// examineFollowers looks for followers that answer and do not move although this
// leader has more.
func (w *watchdog) examineFollowers(c *replicaCheck, now time.Time) {
	g, term := c.group, c.leadership.term
	last := g.raft.LastIndex()
	g.trans.Followers(func(id raft.ServerID, f transport.Progress) {
		alive := f.Term == term && time.Since(f.LastContact) <= g.store.election.Timeout()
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
		if _, member := g.trans.FollowerProgress(id); !member {
			delete(c.followers, id)
			continue
		}
		stood := now.Sub(v.since)
		switch {
		case stood >= stepDownAfter && g.votes(id): // nothing waits for a learner
			w.apply(c, remedyStepDown, now, stood, func() outcome { return g.stepDownFor(t, id) })
		case stood >= interruptAfter && !v.interrupted:
			v.interrupted = w.apply(c, remedyInterrupt, now, stood, func() outcome { return g.interruptCalls(id) })
		}
	}
}

// examineSelf looks whether this replica, though it hears its leader, stays where
// it is while the leader commits. A snapshot on its way explains that.
func (w *watchdog) examineSelf(c *replicaCheck, now time.Time) {
	g := c.group
	heard := g.trans.KnownCommit()
	if heard.Term != g.raft.CurrentTerm() || time.Since(heard.At) > g.store.election.Timeout() ||
		heard.Index <= c.commit || g.trans.Receiving() || g.trans.Declining() || g.trans.Deferring() {
		c.moved = now
		return
	}
	if stood := now.Sub(c.moved); stood >= restartSelfAfter {
		w.apply(c, remedyRestartSelf, now, stood, g.restartLagging)
	}
}

const (
	// remedyEvery is how soon a remedy may be repeated at first; the time doubles with
	// each repetition, up to remedyEveryMax, and is as at first again when the remedy
	// was not needed for four times as long.
	remedyEvery    = time.Minute
	remedyEveryMax = time.Hour
	// handOverTimeout is how long a remedy waits for writes in flight.
	handOverTimeout = 2 * time.Second
)

// outcome says what became of a remedy that was begun.
type outcome uint8

const (
	notNeeded outcome = iota // on a closer look nothing was wrong
	acted
)

// backoff spaces out one remedy of one replica.
type backoff struct {
	last  time.Time
	every time.Duration
}

func (b *backoff) allows(now time.Time) bool { return b.every == 0 || now.Sub(b.last) >= b.every }

func (b *backoff) spend(now time.Time) {
	if b.every == 0 || now.Sub(b.last) > 4*b.every {
		b.every = remedyEvery
	} else {
		b.every = min(2*b.every, remedyEveryMax)
	}
	b.last = now
}

// apply begins a remedy, unless another runs or it is too soon for this one, and
// reports whether it did.
func (w *watchdog) apply(c *replicaCheck, what remedy, now time.Time, stood time.Duration, do func() outcome) bool {
	b := c.backoffs[what]
	if b == nil {
		b = new(backoff)
		c.backoffs[what] = b
	}
	if !b.allows(now) {
		return false
	}
	select {
	case <-w.idle:
	default:
		return false // the next tick asks again
	}
	if what == remedyStuckTransfer {
		c.asked = now // a question; only the answer may lead to a restart, which has its own limit
	} else {
		b.spend(now)
	}
	g := c.group
	w.remedies.Go(func() {
		defer func() { w.idle <- struct{}{} }()
		if do() == acted {
			w.store.opts.Logger.Warn("watchdog acted", "shard", g.shard, "replica", g.replica, "reason", string(what),
				"stood_still", stood.Round(time.Millisecond))
		}
	})
	return true
}

// restartFor restarts the group in place. A leader stays away long enough for the
// others to elect one of them: its log is often the longest, so it would be elected
// again at once.
func (g *Group) restartFor(why string, wasLeader bool) {
	pause := time.Duration(0)
	if wasLeader {
		pause = 4 * g.store.election.Timeout()
	}
	if err := g.store.restartAfter(g, why, func() error { return g.store.pause(pause) }); err != nil {
		g.store.opts.Logger.Warn("watchdog could not restart a group in place", "shard", g.shard, "reason", why, "err", err)
	}
}

// restartStuckTransfer restarts a leader in which a leadership transfer got stuck.
func (g *Group) restartStuckTransfer() outcome {
	if set, known := g.transferFlag(); !known || !set {
		return notNeeded
	}
	g.store.counters.stuckTransfers.Add(1)
	g.restartFor("raft refuses writes because of a leadership transfer that never ended", false)
	return acted
}

// resolveCommitStall hands over to whichever voter answers, and restarts the group if
// it leads all the same.
func (g *Group) resolveCommitStall() outcome {
	t := g.leadership.Load()
	if t == nil {
		return notNeeded
	}
	g.store.counters.commitStalls.Add(1)
	why := "proposals are not being committed although a majority of voters is reachable"
	if err := g.forceTransfer(t); err != nil && !g.isClosing() {
		g.restartFor(fmt.Sprintf("%s; %v", why, err), true)
	}
	return acted
}

// interruptCalls ends the leader's calls to a follower, so that raft calls it again.
func (g *Group) interruptCalls(id raft.ServerID) outcome {
	g.store.counters.stuckFollowers.Add(1)
	g.trans.Interrupt(id)
	return acted
}

// stepDownFor hands over a leadership under which a follower does not move. If the cause
// is not on this side the next leader finds the same, and waits twice as long before it
// does this.
func (g *Group) stepDownFor(t *leadership, id raft.ServerID) outcome {
	node, _, err := transport.ParseServerID(string(id))
	if err != nil || g.leadership.Load() != t {
		return notNeeded
	}
	g.store.counters.stuckFollowers.Add(1)
	ctx, cancel := context.WithTimeout(context.Background(), handOverTimeout)
	defer cancel()
	err = g.handOver(ctx, t, successor{not: []shardmap.NodeID{node}})
	// Without another voter to lead, a restart here would only cost the shard its
	// leader for as long as the follower is the other half of the majority.
	if errors.Is(err, errStuck) || errors.Is(err, errFailedTransfer) {
		g.restartFor(fmt.Sprintf("follower %s is reachable but is not making progress; %v", node.Short(), err), true)
	} else if err != nil {
		g.store.opts.Logger.Warn("watchdog could not transfer leadership", "shard", g.shard, "follower", node, "err", err)
	}
	return acted
}

// restartLagging restarts a follower that does not move although it hears its leader.
func (g *Group) restartLagging() outcome {
	g.store.counters.laggingReplicas.Add(1)
	g.restartFor("the replica is in contact with its leader but is not keeping up with its commits", false)
	return acted
}
