package raftstore

import (
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/flow"
	"github.com/ringfort/ringfort/raftstore/state"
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
	rate    float64 // at which it applies entries; the stall detector's alone
}

// leaderFlow is a leadership's part.
type leaderFlow struct {
	pacer    flow.Pacer
	delayed  atomic.Bool // a write has waited since the limit was last chosen
	selector flow.Selector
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
		})
		total, highest = total+g.flow.rate, max(highest, g.flow.rate)
	}
	share := flow.Share(decodeBudget(f.rate.Load()), total, highest)
	for _, g := range groups {
		if g.shard == shardmap.SystemShard {
			continue
		}
		g.trans.SetWriteBudget(encodeBudget(g.flow.intake.Budget(share, float64(f.store.opts.MemTableBytes/burstShare))))
		if t := g.leadership.Load(); t != nil {
			load := flow.Load{At: now, Rate: g.flow.rate}
			t.flow.choose(load, flow.Limit{Rate: share, Node: f.store.opts.Self}, g.followerBudgets(t))
		}
	}
}

// declines reports whether a follower here has had more than its share of entries.
func (f *flowControl) declines(shard shardmap.ShardID, bytes int) bool {
	if !f.limited() || bytes <= smallEntries {
		return false
	}
	g, ok := f.store.Group(shard)
	return ok && !g.flow.intake.Takes(f.store.opts.Clock.Mono(), bytes)
}

// followerBudgets lists the followers that answer and have a budget.
func (g *Group) followerBudgets(t *leadership) (limited []flow.Follower) {
	answers := func(p transport.Progress) bool {
		return p.Term == t.term && time.Since(p.LastContact) <= 2*g.store.election.Timeout()
	}
	g.trans.Followers(func(id raft.ServerID, p transport.Progress) {
		if p.WriteBudget == 0 || !answers(p) {
			return
		}
		if node, _, err := transport.ParseServerID(string(id)); err == nil {
			limited = append(limited, flow.Follower{Limit: flow.Limit{Rate: float64(p.WriteBudget), Node: node}})
		}
	})
	if len(limited) == 0 {
		return nil
	}
	set, err := g.voterSet()
	if err != nil {
		return limited
	}
	for i := range limited {
		others := slices.DeleteFunc(slices.Clone(set.others), func(v voter) bool {
			p, known := g.trans.FollowerProgress(transport.ServerID(v.node, v.replica))
			return v.node == limited[i].Node || !known || !answers(p) || p.NoSpace || p.Snapshot
		})
		limited[i].Spare = len(others)+1 > set.voters/2
	}
	return limited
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

// urgent reports whether operations finish work or free space, and so do not wait for the pacer
// (FC2). Reads and other writes may be waiting for them.
func (g *Group) urgent(ops []state.Op) bool {
	for i := range ops {
		op := &ops[i]
		if op.Kind == state.OpDelete || op.Kind == state.OpReclaim || op.OnlyRemovesElements() || op.Txn.OnlyRemoves() && op.Step == nil {
			if g.store.space.Level() == diskspace.OK {
				return false
			}
		} else if takesSpace(op.Kind) && !op.Releases() {
			return false
		}
	}
	return true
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
	return &kverr.Error{Kind: kverr.Overloaded, Shard: uint64(g.shard), Node: string(g.store.opts.Self), RetryAfter: stallRetry,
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
}

// Flow returns what is known now.
func (s *Store) Flow() Flow {
	f := Flow{Budget: s.flow.rate.Load()}
	for _, g := range s.Groups() {
		slowedBy, exempt := g.flowStatus()
		if slowedBy != "" {
			f.SlowedBy = append(f.SlowedBy, slowedBy)
		}
		if exempt != "" {
			f.Exempt = append(f.Exempt, exempt)
		}
	}
	return f
}
