package raftstore

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/admission/flow"
	"github.com/ringfort/ringfort/raftstore/group/role/leaderlease"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// deposedGrace is how long a deposed leader waits for the log to tell what
// became of its proposals before it answers "outcome unknown".
const deposedGrace = 500 * time.Millisecond

// leadership is one term in which this replica leads. It serves once it has asked the
// voters for their clocks and the term's first entry is applied here.
type leadership struct {
	term  uint64
	began time.Duration // on clock.Mono, after the election
	ready atomic.Bool
	done  chan struct{} // closed when it ends, at the latest when the group stops
	clock shardClock    // the proposer goroutine's alone
	// published is a copy of the clock as of its last round, for other goroutines than
	// the proposer. What they derive from it is checked at apply.
	published atomic.Pointer[shardClock]
	stamping  atomic.Uint64      // at most the shard time of the entry that is being proposed, or 0; see scanTime
	leases    *lease.Table       // of clients
	lease     *leaderlease.Lease // its own
	outwaits  atomic.Bool        // it had to wait for a predecessor's lease, or still does
	flow      flow.Leader
}

func wantedObservation(o *raft.Observation) bool {
	switch o.Data.(type) {
	case raft.RaftState, raft.LeaderObservation:
		return true
	}
	return false
}

// watch follows Raft's state and begins and ends this replica's leaderships.
func (g *Group) watch() {
	defer g.endLeadership(nil) // one may have begun while the group was closing
	for {
		select {
		case <-g.closing:
			return
		case <-g.observations:
		case <-g.unsettled:
		}
		g.reconcile()
	}
}

// settle wakes watch if there is something to reconcile that raft has not announced: a
// replica that is muted or no longer, new members, an observation that was lost. Store.tick
// asks, for all groups.
func (g *Group) settle() {
	term, leads := g.leading()
	leads = leads && !g.health.Muted()
	t, told := g.leadership.Load(), g.leader.Load()
	_, leader := g.raft.LeaderWithID()
	if leads != (t != nil) || t != nil && t.term != term ||
		told == nil || told.Term != term || (told.Node == "") != (leader == "") ||
		g.toldMembers.Load() != g.applied.Load().configuration {
		signal(g.unsettled)
	}
}

// leading reports whether this replica leads the term it names. Raft changes
// state before term when it steps down, and S1 keeps both on one goroutine, so
// a leader seen between two equal terms led that term.
func (g *Group) leading() (term uint64, ok bool) {
	before := g.raft.CurrentTerm()
	state := g.raft.State()
	return before, state == raft.Leader && g.raft.CurrentTerm() == before
}

// reconcile compares what Raft says with the current leadership and the leader last
// reported. Only the watch goroutine calls it.
func (g *Group) reconcile() {
	g.batches.Suspend() // a candidate catches up while it waits for votes
	term, leads := g.leading()
	current := g.leadership.Load()
	leads = leads && !g.health.Muted() // D1: raft may not know that it should not
	if current != nil && (!leads || current.term != term) {
		g.endLeadership(current)
		current = nil
	}
	g.cancelOldCalls()
	g.tellMembers()
	if leads && current == nil && !g.isClosing() {
		g.leadership.Store(&leadership{
			term: term, began: g.store.opts.Clock.Mono(), done: make(chan struct{}), leases: g.newLeaseTable(), lease: leaderlease.New(),
		})
		g.store.counters.electionsWon.Add(1)
		signal(g.elected)
	}
	g.reportLeader()
}

// firstEntryTimeout is how long the first entry of a term is waited for before another
// is proposed. The wait doubles up to maxFirstEntryTimeout, since slow disks need longer for each.
const (
	firstEntryTimeout    = time.Second
	maxFirstEntryTimeout = time.Minute
)

// becomeReady does what a new leader must before it serves: ask the voters for their
// clocks (T1), then have an entry of this term applied here, so that every earlier
// commit is too. Raft may refuse the entry through the future that nobody reads, while a
// transfer of an earlier term still counts as under way, so it is proposed until one is
// applied.
func (g *Group) becomeReady(t *leadership) bool {
	// Writes wait here meanwhile: refused, they would come back later than the few messages that
	// this takes. If it takes long the leadership ends, and their wait with it.
	g.queue.open(func() bool { return g.current(t) })
	wait := max(firstEntryTimeout, g.store.electionTime())
	for committed := false; !committed; {
		p := g.propose(t, nil, 0, 0, time.Now())
		if p == nil {
			return false
		}
		select {
		case <-p.done:
			committed = p.committed
		case <-time.After(wait):
			g.proposals.forget(p) // it carries no writes, so nobody waits for its outcome
			wait = min(2*wait, maxFirstEntryTimeout)
		case <-t.done:
			return false
		}
	}
	if !g.outwaitLeaderLease(t) {
		return false
	}
	// After a restart the log is applied again only now, behind that first entry: until
	// then this replica did not know how far shard time had been.
	mono := g.store.opts.Clock.Mono()
	t.clock.raise(g.timeFloor.Load().at(mono), mono)
	t.publishClock()
	if !g.discardRolledBack(t) || !g.openLeases(t) {
		return false
	}
	t.ready.Store(true)
	if g.reads.hasPending() { // see holdsGets
		g.store.rounds.Enqueue((*roundGroup)(g))
	}
	g.ephemeral.LeadershipChanged()
	if ready := g.store.opts.Events.Ready; ready != nil {
		ready(g.shard)
	}
	return true
}

// endLeadership stops serving: what waits is refused, and the log has deposedGrace to
// tell what became of the writes in flight. nil stands for the current leadership.
func (g *Group) endLeadership(t *leadership) {
	if t == nil {
		if t = g.leadership.Load(); t == nil {
			return
		}
	}
	t.leases.Close() // before another leadership can begin and answer its reads
	if !g.leadership.CompareAndSwap(t, nil) {
		return
	}
	t.ready.Store(false)
	g.ephemeral.LeadershipChanged()
	close(t.done)
	g.queue.close(g.notServing())
	g.proposals.deposed(t.term, time.Now().Add(deposedGrace))
	g.reads.deposed(g.notServing())
}

// current reports whether the leadership has not ended. The queue is closed after that.
func (g *Group) current(t *leadership) bool { return g.leadership.Load() == t }

func (g *Group) notServing() error {
	return &kverr.Error{Kind: kverr.NotLeader, Shard: uint64(g.shard), Message: "leadership of the shard was lost"}
}

// cancelOldCalls tells the transport which leaderships are over: all of earlier terms,
// and that of this one if this replica follows in it.
func (g *Group) cancelOldCalls() {
	term := g.raft.CurrentTerm() // before the state: it rises before a candidate leads
	if g.raft.State() == raft.Follower {
		g.trans.CancelUpTo(term)
	} else {
		g.trans.CancelUpTo(term - 1)
	}
}

// reportLeader tells the store's owner about a leader it has not heard of.
func (g *Group) reportLeader() {
	term := g.raft.CurrentTerm()
	_, id := g.raft.LeaderWithID()
	if g.raft.CurrentTerm() != term {
		return // between terms; the next observation settles it
	}
	hint := shardmap.LeaderHint{Shard: g.shard, Term: term}
	if id == raft.ServerID(g.self) && g.health.Muted() {
		return // raft has not noticed yet
	}
	if id != "" {
		node, _, err := transport.ParseServerID(string(id))
		if err != nil {
			g.store.opts.Logger.Error("raft reported a leader with a malformed id", "shard", g.shard, "id", id, "err", err)
			return
		}
		hint.Node = node
		g.followed.Store(&node)
		g.leaderless.Store(0)
	} else {
		g.leaderless.CompareAndSwap(0, int64(g.store.opts.Clock.Mono())+1)
	}
	last := g.leader.Load()
	if last != nil && *last == hint {
		return
	}
	if last != nil && last.Term != hint.Term {
		g.store.counters.termChanges.Add(1)
	}
	g.leader.Store(&hint)
	if hint.Node != "" && g.store.opts.Events.Leader != nil {
		g.store.opts.Events.Leader(hint)
	}
}

// stamp takes shard time from the leadership's clock, after a clock round when the
// clock asks for one.
func (g *Group) stamp(t *leadership) (uint64, bool) {
	clk := g.store.opts.Clock
	for {
		if now, ok := t.clock.stamp(clk.WallMicros(), clk.Mono()); ok {
			return now, true
		}
		found, ok := g.clockRound(t)
		if !ok {
			return 0, false
		}
		// What was applied, here or at a voter, is the floor, and the time since: the
		// agreed clock may lag behind it when a voter with a right clock is silent and
		// another's is wrong, and a deadline set in such a time would come early when the
		// right one is heard (ADR 0004).
		mono := clk.Mono()
		floor := max(g.timeFloor.Load().at(mono), found.Floor)
		t.clock.step(floor, found.Wall(mono), found.Voters, clk.WallMicros(), mono)
		t.publishClock()
	}
}

// shardNow is shard time as far as this replica can tell: a leader's runs on
// between entries, everybody else's is that of the last entry applied.
func (g *Group) shardNow() uint64 {
	applied := g.applied.Load().shardTime
	t := g.leadership.Load()
	if t == nil || !t.ready.Load() {
		return applied
	}
	now, _ := t.shardNow(g.store.opts.Clock)
	return max(applied, now)
}

// shardNow is the leadership's shard time, never ahead of what its next entry will be
// stamped with; false before the first round.
func (t *leadership) shardNow(c clock.Clock) (uint64, bool) {
	published := t.published.Load()
	if published == nil {
		return 0, false
	}
	return published.at(c.Mono()), true
}

// publishClock lets others than the proposer goroutine see the clock.
func (t *leadership) publishClock() {
	clock := t.clock
	t.published.Store(&clock)
}

// timeFloor is the least that shard time can be now, by this replica's monotonic clock:
// when it applied an entry, shard time was at least that of the entry, and as much time
// has passed since for everybody. So it is never ahead of what the leader stamps, and
// no wall clock can hold it back.
type timeFloor struct {
	base uint64
	mono time.Duration
}

func (f *timeFloor) at(mono time.Duration) uint64 {
	return f.base + uint64(max(0, mono-f.mono)/time.Microsecond)
}

// timeFloorTrust is for how long a replica goes on from one entry's time while it applies
// others. An earlier one says more, if it came here faster; but what a clock gains that
// runs fast, as one does that is being put right, would add up without end, and the
// fastest clock of all voters would decide.
const timeFloorTrust = time.Minute

// reachedTime is the shard time that this replica knows of or, leading, has shown.
func (g *Group) reachedTime() *timeFloor {
	mono := g.store.opts.Clock.Mono()
	return &timeFloor{base: max(g.shardNow(), g.timeFloor.Load().at(mono)), mono: mono}
}

// noteShardTime notes the shard time of what was applied. Only the apply loop calls it.
func (g *Group) noteShardTime(time uint64) {
	mono := g.store.opts.Clock.Mono()
	if f := g.timeFloor.Load(); f == nil || f.at(mono) <= time || mono-f.mono >= timeFloorTrust {
		g.timeFloor.Store(&timeFloor{base: time, mono: mono})
	}
}

// maxClockDrift is how far a leader's wall and monotonic clocks may drift apart
// before it must ask the voters again (rule T1): a laptop's sleep, a stepped
// clock.
const maxClockDrift = 100 * time.Millisecond

// shardClock is the leader's source of shard time within one term (rule T1). It
// stamps nothing before a clock round of that term, continues by the monotonic
// clock between rounds, and never goes back. Not safe for concurrent use.
type shardClock struct {
	base   uint64 // shard time in µs at the moment of mono
	mono   time.Duration
	wall   uint64 // own wall clock at the last round, to notice jumps
	anchor time.Duration
	ready  bool
}

// step takes in a completed clock round: floor is the shard time last applied,
// clocks the wall clocks of the voters that answered, out of voters in all.
func (c *shardClock) step(floor uint64, clocks []uint64, voters int, wall uint64, mono time.Duration) {
	now := floor
	if c.base != 0 { // the monotonic clock went on, whatever the wall clock did
		now = max(now, c.at(mono))
	}
	if agreed, ok := agreedClock(clocks, voters); ok {
		now = max(now, agreed)
	}
	*c = shardClock{base: now, mono: mono, wall: wall, anchor: mono, ready: true}
}

// raise has the clock go on from floor, if it is behind that.
func (c *shardClock) raise(floor uint64, mono time.Duration) {
	if c.at(mono) < floor {
		c.base, c.mono = floor, mono
	}
}

// stamp returns the shard time for an entry proposed now, or false when a new
// clock round is needed first.
func (c *shardClock) stamp(wall uint64, mono time.Duration) (uint64, bool) {
	if !c.ready {
		return 0, false
	}
	moved := time.Duration(int64(wall)-int64(c.wall)) * time.Microsecond
	drift := moved - (mono - c.anchor)
	if drift >= maxClockDrift || drift <= -maxClockDrift {
		c.ready = false
		return 0, false
	}
	return c.at(mono), true
}

func (c *shardClock) at(mono time.Duration) uint64 {
	return c.base + uint64(max(0, mono-c.mono)/time.Microsecond)
}

// agreedClock is the (f+1)-th largest of all voters' clocks, a silent voter
// counting as minus infinity: f wrong clocks can neither push time ahead nor,
// being f at most, hold it back for good.
func agreedClock(clocks []uint64, voters int) (uint64, bool) {
	f := (voters - 1) / 2
	if len(clocks) <= f {
		return 0, false
	}
	sorted := slices.Clone(clocks)
	slices.Sort(sorted)
	return sorted[len(sorted)-1-f], true
}
