package raftstore

import (
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/admission"
	"github.com/ringfort/ringfort/raftstore/admission/flow"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// This file connects a store to package flow, which has the rules (ADR 0033).

const (
	// maxPacedWait is the longest expected wait with which a write is still queued. It is below the
	// 1.5 s that a forwarded write has, or writes with more time would keep those out of the queue.
	maxPacedWait = time.Second
	// pacePoll is how soon a proposer that waits notices a new limit or a leadership transfer.
	pacePoll = 100 * time.Millisecond
	// slowedFor is how long a shard is reported as slowed after a write has waited.
	slowedFor = 10 * time.Second
	// burstShare is the part of a memtable by which a follower may exceed its budget.
	burstShare = 8
	// portionShare is the part of a memtable that a follower applies of its backlog at once.
	portionShare = 4
	// reportedBacklog is how much log a needed follower must lack to appear in the status.
	reportedBacklog = 1 << 20
)

// flowControl is a node's part in flow control.
type flowControl struct {
	store   *Store
	budget  *flow.Budget  // the sampler's alone
	rate    atomic.Uint64 // the latest budget; 0 for none
	applied atomic.Uint64 // bytes of entries, of all shards
}

// replicaFlow is a replica's part.
type replicaFlow struct {
	applied atomic.Uint64 // bytes of entries
	intake  flow.Intake
	gate    *flow.Gate
	rate    float64 // at which it applies entries; the stall detector's alone
}

// leaderFlow is a leadership's part.
type leaderFlow struct {
	pacer    flow.Pacer
	delayed  atomic.Bool // a write has waited since the limit was last chosen
	selector flow.Selector
	horizon  flow.Horizon
	slowed   atomic.Pointer[slowdown]
	exempt   atomic.Pointer[shardmap.NodeID]
}

// slowdown records the node whose budget a write last waited for.
type slowdown struct {
	node shardmap.NodeID
	at   time.Duration
}

// encodeBudget and decodeBudget convert to and from the form in which 0 means no limit.
func encodeBudget(rate float64) uint64 {
	if rate >= math.MaxInt64 {
		return 0
	}
	return max(uint64(rate), 1)
}

func decodeBudget(rate uint64) float64 {
	if rate == 0 {
		return flow.Unlimited
	}
	return float64(rate)
}

// limited reports whether the node has a budget.
func (f *flowControl) limited() bool { return f.rate.Load() != 0 }

// observe derives the budget from a new sample of the databases, on the goroutine that has taken it.
func (f *flowControl) observe(d Databases) {
	level0 := &d.State.Levels[0]
	f.rate.Store(encodeBudget(f.budget.Observe(flow.Storage{
		At: f.store.opts.Clock.Mono(), Applied: f.applied.Load(), Flushed: level0.TableBytesFlushed + level0.TableBytesIngested,
		Level0: uint64(level0.TablesSize), MemTables: d.State.MemTable.Size, Sublevels: int(level0.Sublevels),
	})))
}

// noteApplied counts entries that a replica has applied.
func (f *flowControl) noteApplied(g *Group, logs []*raft.Log) {
	bytes := uint64(0)
	for _, l := range logs {
		bytes += uint64(len(l.Data))
	}
	f.applied.Add(bytes)
	g.flow.applied.Add(bytes)
}

// distribute divides the budget among the replicas, and sets the limits of those that lead. The system
// shard has neither. The stall detector calls it at each look.
func (f *flowControl) distribute() {
	now, groups := f.store.opts.Clock.Mono(), f.store.Groups()
	var total, highest float64
	for _, g := range groups {
		g.flow.rate = g.flow.intake.Observe(flow.Progress{
			At: now, Bytes: g.flow.applied.Load(), Applied: g.applied.Load().index, Committed: g.trans.KnownCommit().Index,
			Deferring: g.trans.Deferring(),
		})
		total, highest = total+g.flow.rate, max(highest, g.flow.rate)
	}
	share := flow.Share(decodeBudget(f.rate.Load()), total, highest)
	snapshotNeeded := false
	for _, g := range groups {
		g.trans.SetBacklogBytes(uint64(g.deferredBytes()))
		paced := g.shard != shardmap.SystemShard
		if paced {
			g.trans.SetWriteBudget(encodeBudget(g.flow.intake.Budget(share, float64(f.store.opts.MemTableBytes/burstShare))))
		}
		t := g.leadership.Load()
		if t == nil {
			continue
		}
		budgets, awaitsSnapshot := g.reviewFollowers(t, now)
		snapshotNeeded = snapshotNeeded || awaitsSnapshot
		if paced {
			t.flow.choose(flow.Load{At: now, Rate: g.flow.rate}, flow.Limit{Rate: share, Node: f.store.opts.Self}, budgets)
		}
	}
	// The limit is lifted for all transfers, because the needed one may be waiting for their turns.
	f.store.snapshotRate.SetSuspended(snapshotNeeded)
}

func (g *Group) newGate() *flow.Gate {
	o := &g.store.opts
	return flow.NewGate(flow.GateOptions{
		Log: g.log, Intake: &g.flow.intake, Vital: g.shard == shardmap.SystemShard,
		PortionBytes:    int64(o.MemTableBytes / portionShare),
		MaxBacklogBytes: max(o.MaxRetainedLogBytes, 0) + 2*o.MaxLogBytes, // more than a leader's log holds
	})
}

// admitAppend implements transport.PaceFunc.
func (f *flowControl) admitAppend(group uint64, bytes int, commit uint64, needed bool) (limit uint64, accepted bool) {
	s := f.store
	nearStall := s.admission.StateNearStall() || s.events.state.Stalling()
	limit, accepted = commit, bytes == 0 || !nearStall // for a replica that is still starting
	if g, ok := s.Group(shardmap.ShardID(group)); ok {
		limit, accepted = g.flow.gate.Admit(flow.Append{
			At: s.opts.Clock.Mono(), Bytes: bytes, Commit: commit, Needed: needed,
			Applied: g.applied.Load().index, Released: g.raft.AppliedIndex(), Stored: g.raft.LastIndex(),
			Applying: g.applying.Load(), NearStall: nearStall,
		})
	}
	if !accepted {
		s.disk.declined.Add(1)
	}
	return limit, accepted
}

// deferredBytes is the size of a follower's backlog. It has its own bound, so that it does not stop the
// shards that the node leads.
func (g *Group) deferredBytes() int64 {
	if !g.trans.Deferring() {
		return 0
	}
	return g.log.BytesAfter(g.raft.AppliedIndex())
}

// reviewFollowers tells the followers whether the quorum needs them (FC4). It returns the budgets of those
// that answer, and whether the quorum waits for a snapshot.
func (g *Group) reviewFollowers(t *leadership, now time.Duration) (budgets []flow.Follower, awaitsSnapshot bool) {
	due := t.flow.horizon.Advance(now, g.raft.LastIndex())
	standing := func(p transport.Progress) flow.Voter {
		return flow.Voter{Current: g.answers(t, p) && !p.NoSpace && !p.Snapshot && p.Acked >= due, Strained: p.WriteStall || p.Deferring}
	}
	healthy := true
	g.trans.Followers(func(_ raft.ServerID, p transport.Progress) {
		healthy = healthy && standing(p) == flow.Voter{Current: true} && p.WriteBudget == 0 && !p.Needed
	})
	if healthy {
		return nil, false
	}
	if set, err := g.voterSet(); err == nil {
		others := make([]flow.Voter, len(set.others))
		for i, v := range set.others {
			p, _ := g.trans.FollowerProgress(transport.ServerID(v.node, v.replica))
			others[i] = standing(p)
		}
		for i, v := range set.others {
			g.trans.SetNeeded(transport.ServerID(v.node, v.replica), flow.Needed(others, i, set.voters))
		}
	}
	g.trans.Followers(func(id raft.ServerID, p transport.Progress) {
		awaitsSnapshot = awaitsSnapshot || p.Needed && p.Snapshot && g.answers(t, p)
		if p.WriteBudget == 0 || !g.answers(t, p) {
			return
		}
		if node, _, err := transport.ParseServerID(string(id)); err == nil {
			budgets = append(budgets, flow.Follower{Limit: flow.Limit{Rate: float64(p.WriteBudget), Node: node}, Spare: !p.Needed})
		}
	})
	return budgets, awaitsSnapshot
}

// backlogs lists the followers that are behind although this leader needs them.
func (g *Group) backlogs() (all []Backlog) {
	t := g.leadership.Load()
	if t == nil {
		return nil
	}
	uncommitted := g.log.BytesAfter(g.raft.CommitIndex())
	g.trans.Followers(func(id raft.ServerID, p transport.Progress) {
		node, _, err := transport.ParseServerID(string(id))
		if err != nil || !p.Needed || !g.answers(t, p) {
			return
		}
		missing := g.log.BytesAfter(max(p.Acked, p.Applied))
		switch {
		case p.Snapshot:
			all = append(all, Backlog{Node: node, Missing: max(p.SnapshotBytes, p.SnapshotSent) - p.SnapshotSent})
		case p.Deferring || missing-uncommitted >= reportedBacklog:
			all = append(all, Backlog{Node: node, Missing: uint64(missing), Unapplied: p.BacklogBytes})
		}
	})
	return all
}

// answers reports whether a follower has recently answered a leadership.
func (g *Group) answers(t *leadership, p transport.Progress) bool {
	return p.Term == t.term && time.Since(p.LastContact) <= 2*g.store.election.Timeout()
}

// choose sets the leadership's limit. Only the stall detector calls it.
func (l *leaderFlow) choose(load flow.Load, own flow.Limit, followers []flow.Follower) {
	load.Delayed = l.delayed.Swap(false)
	if was, limited := l.pacer.Limit(); limited && load.Delayed {
		l.slowed.Store(&slowdown{was.Node, load.At})
	}
	l.pacer.Set(load.At, l.selector.Select(load, own, followers))
	if node := l.selector.Exempt(); node != "" {
		l.exempt.Store(new(node))
	} else {
		l.exempt.Store(nil)
	}
}

// paceDelay is how long the next entry must wait. A leadership transfer waits for the queue to drain,
// and nothing is added meanwhile, so it lifts the limit.
func (g *Group) paceDelay(t *leadership) time.Duration {
	if _, limited := t.flow.pacer.Limit(); !limited || g.transferring.Load() {
		return 0
	}
	return t.flow.pacer.Delay(g.store.opts.Clock.Mono(), 0)
}

// admitsPaced rejects a write that would wait too long for the pacer, or take the last quarter of the
// queue, which is kept for urgent ones.
func (g *Group) admitsPaced(c *writeCall) error {
	t := g.leadership.Load()
	if t == nil || c.urgent {
		return nil
	}
	limit, limited := t.flow.pacer.Limit()
	if !limited {
		return nil
	}
	ops, bytes := g.queue.size()
	wait := t.flow.pacer.Delay(g.store.opts.Clock.Mono(), bytes)
	if wait == 0 || wait <= min(maxPacedWait, time.Until(c.Deadline)) && ops <= g.queue.maxOps/4*3 && bytes <= g.queue.maxBytes/4*3 {
		return nil
	}
	t.flow.delayed.Store(true)
	return g.errPaced(limit.Node)
}

// errLate is the answer to a write whose deadline has passed in the queue.
func (g *Group) errLate(c *writeCall) error {
	if node, _ := g.flowStatus(); node != "" && !c.urgent {
		return g.errPaced(node)
	}
	return kverr.New(kverr.Deadline, "the write waited in the shard's queue past its deadline")
}

func (g *Group) errPaced(by shardmap.NodeID) error {
	return &kverr.Error{Kind: kverr.Overloaded, Shard: uint64(g.shard), Node: string(g.store.opts.Self), RetryAfter: admission.StallRetry,
		Message: fmt.Sprintf("the shard's writes are limited to what the storage of node %s can absorb; try again shortly", by.Short())}
}

// flowStatus returns the node that has recently slowed this leader's writes, and the follower that is
// exempt. Either may be empty.
func (g *Group) flowStatus() (slowedBy, exempt shardmap.NodeID) {
	t := g.leadership.Load()
	if t == nil {
		return "", ""
	}
	if s := t.flow.slowed.Load(); s != nil && g.store.opts.Clock.Mono()-s.at < slowedFor {
		slowedBy = s.node
	}
	if node := t.flow.exempt.Load(); node != nil {
		exempt = *node
	}
	return slowedBy, exempt
}

// Flow is the state of flow control on a node.
type Flow struct {
	// Budget is how many bytes of entries per second the node can absorb, or 0 if it needs no limit.
	Budget uint64
	// SlowedBy has an element for each shard led here whose writes have recently waited: the node
	// whose budget they waited for. Exempt has one for each whose slow follower is ignored.
	SlowedBy, Exempt []shardmap.NodeID
	// Backlogs lists the followers that are behind although a shard led here needs them.
	Backlogs []Backlog
}

// Backlog estimates the bytes that a follower has yet to receive, and those that it has only stored.
type Backlog struct {
	Node               shardmap.NodeID
	Missing, Unapplied uint64
}

// Flow returns what is known now.
func (s *Store) Flow() Flow {
	f := Flow{Budget: s.flow.rate.Load()}
	for _, g := range s.Groups() {
		slowedBy, exempt := g.flowStatus()
		if slowedBy != "" {
			f.SlowedBy = append(f.SlowedBy, slowedBy)
		}
		backlogs := g.backlogs()
		f.Backlogs = append(f.Backlogs, backlogs...)
		if exempt != "" && !slices.ContainsFunc(backlogs, func(b Backlog) bool { return b.Node == exempt }) {
			f.Exempt = append(f.Exempt, exempt)
		}
	}
	return f
}
