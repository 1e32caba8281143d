package raftstore

import (
	"slices"

	"github.com/ringfort/ringfort/raftstore/group/admission/flow"
	"github.com/ringfort/ringfort/shardmap"
)

// This file connects a store to package flow, which has the rules (docs/design/overload.md).

func (s *Store) distributeBudget() {
	groups := s.Groups()
	members := make([]flow.Member, len(groups))
	for i, g := range groups {
		g.Role().Transport().SetBacklogBytes(uint64(g.Role().DeferredBytes()))
		members[i] = flow.Member{Replica: g.Admission().Flow, Transport: g.Role().Transport(), Applied: g.Applied().Current().Index}
		if t := g.Role().Leadership(); t != nil {
			members[i].Leader, members[i].Led = &t.Flow, g.Role().FlowShard(t)
		}
	}
	snapshotNeeded := s.admission.Flow.Distribute(s.opts.Clock.Mono(), members)
	// The limit is lifted for all transfers, because the needed one may be waiting for their turns.
	s.engine.SnapshotRate().SetSuspended(snapshotNeeded)
}

// admitAppend implements transport.PaceFunc.
func (s *Store) admitAppend(group uint64, bytes int, commit uint64, needed bool) (limit uint64, accepted bool) {
	nearStall := s.admission.StateNearStall() || s.events.state.Stalling()
	limit, accepted = commit, bytes == 0 || !nearStall // for a replica that is still starting
	if g, ok := s.Group(shardmap.ShardID(group)); ok {
		limit, accepted = g.Admission().Flow.Admit(flow.Append{
			At: s.opts.Clock.Mono(), Bytes: bytes, Commit: commit, Needed: needed,
			Applied: g.Applied().Current().Index, Released: g.Role().Raft().AppliedIndex(), Stored: g.Role().Raft().LastIndex(),
			Applying: g.Applying(), NearStall: nearStall,
		})
	}
	if !accepted {
		s.counters.declined.Add(1)
	}
	return limit, accepted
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
		t := g.Role().Leadership()
		if t == nil {
			continue
		}
		slowedBy, exempt := t.Flow.Status(s.opts.Clock.Mono())
		if slowedBy != "" {
			f.SlowedBy = append(f.SlowedBy, slowedBy)
		}
		backlogs := g.Role().FlowShard(t).Backlogs()
		f.Backlogs = append(f.Backlogs, backlogs...)
		if exempt != "" && !slices.ContainsFunc(backlogs, func(b flow.Backlog) bool { return b.Node == exempt }) {
			f.Exempt = append(f.Exempt, exempt)
		}
	}
	return f
}
