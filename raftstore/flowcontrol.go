package raftstore

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/admission/flow"
	"github.com/ringfort/ringfort/shardmap"
)

// This file connects a store to package flow, which has the rules (ADR 0033).

// pacePoll is how soon a proposer that waits notices a new limit or a leadership transfer.
const pacePoll = 100 * time.Millisecond

func (s *Store) distributeBudget() {
	groups := s.Groups()
	members := make([]flow.Member, len(groups))
	for i, g := range groups {
		g.trans.SetBacklogBytes(uint64(g.deferredBytes()))
		members[i] = flow.Member{Replica: g.admission.Flow, Transport: g.trans, Applied: g.applied.Load().index}
		if t := g.leadership.Load(); t != nil {
			members[i].Leader, members[i].Led = &t.flow, g.flowShard(t)
		}
	}
	snapshotNeeded := s.admission.Flow.Distribute(s.opts.Clock.Mono(), members)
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
		limit, accepted = g.admission.Flow.Admit(flow.Append{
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

// errLate is the answer to a write whose deadline has passed in the queue.
func (g *Group) errLate(c *writeCall) error {
	if t := g.leadership.Load(); t != nil && !c.urgent {
		if node, _ := t.flow.Status(g.store.opts.Clock.Mono()); node != "" {
			return g.admission.ErrPaced(node)
		}
	}
	return kverr.New(kverr.Deadline, "the write waited in the shard's queue past its deadline")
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
	f := Flow{Budget: s.admission.Flow.Budget()}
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
