package raftstore

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/admission"
	"github.com/ringfort/ringfort/raftstore/admission/flow"
	"github.com/ringfort/ringfort/shardmap"
)

// This file connects a store to package flow, which has the rules (ADR 0033).

const (
	// maxPacedWait is the longest expected wait with which a write is still queued. It is below the
	// 1.5 s that a forwarded write has, or writes with more time would keep those out of the queue.
	maxPacedWait = time.Second
	// pacePoll is how soon a proposer that waits notices a new limit or a leadership transfer.
	pacePoll = 100 * time.Millisecond
)

func newFlow(o *Options) *flow.Node {
	longestLog := max(o.MaxRetainedLogBytes, 0) + 2*o.MaxLogBytes // no follower can lack more
	return flow.NewNode(o.MemTableBytes, longestLog)
}

// observeStorage derives the budget from a new sample of the databases, on the goroutine that has taken it.
func (s *Store) observeStorage(d Databases) {
	level0 := &d.State.Levels[0]
	s.flow.Observe(flow.Storage{
		At: s.opts.Clock.Mono(), Flushed: level0.TableBytesFlushed + level0.TableBytesIngested,
		Level0: uint64(level0.TablesSize), MemTables: d.State.MemTable.Size, Sublevels: int(level0.Sublevels),
	})
}

func logDataBytes(logs []*raft.Log) (bytes uint64) {
	for _, l := range logs {
		bytes += uint64(len(l.Data))
	}
	return bytes
}

// distributeBudget divides the budget among the replicas, and sets the limits of those that lead. The
// system shard has neither.
func (s *Store) distributeBudget() {
	now, groups := s.opts.Clock.Mono(), s.Groups()
	var total, highest float64
	for _, g := range groups {
		g.flow.Observe(flow.Progress{
			At: now, Applied: g.applied.Load().index, Committed: g.trans.KnownCommit().Index, Deferring: g.trans.Deferring(),
		})
		total, highest = total+g.flow.Rate(), max(highest, g.flow.Rate())
	}
	share := s.flow.Share(total, highest)
	snapshotNeeded := false
	for _, g := range groups {
		g.trans.SetBacklogBytes(uint64(g.deferredBytes()))
		paced := g.shard != shardmap.SystemShard
		if paced {
			g.trans.SetWriteBudget(g.flow.Budget(share))
		}
		t := g.leadership.Load()
		if t == nil {
			continue
		}
		budgets, awaitsSnapshot := t.flow.Review(now, g.flowShard(t))
		snapshotNeeded = snapshotNeeded || awaitsSnapshot
		if paced {
			t.flow.Choose(now, g.flow.Rate(), flow.Limit{Rate: share, Node: s.opts.Self}, budgets)
		}
	}
	// The limit is lifted for all transfers, because the needed one may be waiting for their turns.
	s.snapshotRate.SetSuspended(snapshotNeeded)
}

func (g *Group) flowShard(t *leadership) flow.Shard {
	since := time.Now().Add(-2 * g.store.election.Timeout())
	return flow.Shard{Raft: g.raft, Transport: g.trans, Log: g.log, Term: t.term, AnsweredSince: since}
}

// admitAppend implements transport.PaceFunc.
func (s *Store) admitAppend(group uint64, bytes int, commit uint64, needed bool) (limit uint64, accepted bool) {
	nearStall := s.admission.StateNearStall() || s.events.state.Stalling()
	limit, accepted = commit, bytes == 0 || !nearStall // for a replica that is still starting
	if g, ok := s.Group(shardmap.ShardID(group)); ok {
		limit, accepted = g.flow.Admit(flow.Append{
			At: s.opts.Clock.Mono(), Bytes: bytes, Commit: commit, Needed: needed,
			Applied: g.applied.Load().index, Released: g.raft.AppliedIndex(), Stored: g.raft.LastIndex(),
			Applying: g.applying.Load(), NearStall: nearStall,
		})
	}
	if !accepted {
		s.counters.declined.Add(1)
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

// paceDelay is how long the next entry must wait. A leadership transfer waits for the queue to drain,
// and nothing is added meanwhile, so it lifts the limit.
func (g *Group) paceDelay(t *leadership) time.Duration {
	if _, limited := t.flow.Limit(); !limited || g.transferring.Load() {
		return 0
	}
	return t.flow.Delay(g.store.opts.Clock.Mono(), 0)
}

// admitsPaced rejects a write that would wait too long for the pacer, or take the last quarter of the
// queue, which is kept for urgent ones.
func (g *Group) admitsPaced(c *writeCall) error {
	t := g.leadership.Load()
	if t == nil || c.urgent {
		return nil
	}
	limit, limited := t.flow.Limit()
	if !limited {
		return nil
	}
	ops, bytes := g.queue.size()
	wait := t.flow.Delay(g.store.opts.Clock.Mono(), bytes)
	if wait == 0 || wait <= min(maxPacedWait, time.Until(c.Deadline)) && ops <= g.queue.maxOps/4*3 && bytes <= g.queue.maxBytes/4*3 {
		return nil
	}
	t.flow.NoteDelay()
	return g.errPaced(limit.Node)
}

// errLate is the answer to a write whose deadline has passed in the queue.
func (g *Group) errLate(c *writeCall) error {
	if t := g.leadership.Load(); t != nil && !c.urgent {
		if node, _ := t.flow.Status(g.store.opts.Clock.Mono()); node != "" {
			return g.errPaced(node)
		}
	}
	return kverr.New(kverr.Deadline, "the write waited in the shard's queue past its deadline")
}

func (g *Group) errPaced(by shardmap.NodeID) error {
	return &kverr.Error{Kind: kverr.Overloaded, Shard: uint64(g.shard), Node: string(g.store.opts.Self), RetryAfter: admission.StallRetry,
		Message: fmt.Sprintf("the shard's writes are limited to what the storage of node %s can absorb; try again shortly", by.Short())}
}

// Flow is the state of flow control on a node.
type Flow struct {
	// Budget is how many bytes of entries per second the node can absorb, or 0 if it needs no limit.
	Budget uint64
	// SlowedBy has an element for each shard led here whose writes have recently waited: the node
	// whose budget they waited for. Exempt has one for each whose slow follower is ignored.
	SlowedBy, Exempt []shardmap.NodeID
	// Backlogs lists the followers that are behind although a shard led here needs them.
	Backlogs []flow.Backlog
}

// Flow returns what is known now.
func (s *Store) Flow() Flow {
	f := Flow{Budget: s.flow.Budget()}
	for _, g := range s.Groups() {
		t := g.leadership.Load()
		if t == nil {
			continue
		}
		slowedBy, exempt := t.flow.Status(s.opts.Clock.Mono())
		if slowedBy != "" {
			f.SlowedBy = append(f.SlowedBy, slowedBy)
		}
		backlogs := g.flowShard(t).Backlogs()
		f.Backlogs = append(f.Backlogs, backlogs...)
		if exempt != "" && !slices.ContainsFunc(backlogs, func(b flow.Backlog) bool { return b.Node == exempt }) {
			f.Exempt = append(f.Exempt, exempt)
		}
	}
	return f
}
