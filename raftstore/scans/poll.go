package scans

import (
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has a replica's two parts in the polls of package readindex: asking and answering.

// polledGroup is a Group as polls see it.
type polledGroup group.Group

// Standing implements readindex.Replica.
func (p *polledGroup) Standing() (readindex.Standing, bool) {
	g := (*group.Group)(p)
	leader, known := g.Leader()
	applied := g.Applied().Current()
	s := readindex.Standing{Shard: g.Shard(), Term: g.Role().Raft().CurrentTerm(), Members: applied.Record.Replicas, Configuration: applied.Configuration}
	s.Leader = leader.Node
	s.Lead = leadOf(g, s.Term)
	own, member := applied.Record.On(g.Node())
	return s, member && own.ID == g.Replica() && known && (s.Lead.Index != 0 || leader.Node != g.Node())
}

// AnswerPoll answers a peer's poll from memory. A poll proves nothing to the node that answers it,
// because it may have been delayed on its way.
func (s *Service) AnswerPoll(poll *peerv1.Poll) *peerv1.PollResult {
	r := &peerv1.PollResult{SameTerm: make([]bool, len(poll.Groups))}
	if s.engine.Failed() {
		return r
	}
	for i, id := range poll.Groups {
		g, ok := s.opts.Group(shardmap.ShardID(id))
		if r.SameTerm[i] = ok && uint64(g.Replica()) == poll.Replicas[i] && g.Role().Raft().CurrentTerm() == poll.Terms[i]; !r.SameTerm[i] {
			continue
		}
		if lead := leadOf(g, poll.Terms[i]); lead.Index != 0 {
			r.Led, r.Indexes = append(r.Led, uint32(i)), append(r.Indexes, lead.Index)
			r.Configurations, r.ShardTimeUs = append(r.Configurations, lead.Configuration), append(r.ShardTimeUs, lead.ShardTime)
		}
	}
	return r
}

// leadOf is the replica's answer as the leader of a term. It is empty unless the replica serves in that
// term, and has applied a configuration with the voters of its latest one (R1).
func leadOf(g *group.Group, term uint64) readindex.Lead {
	t := g.Role().Leadership()
	if t == nil || t.Term != term || !t.Ready() {
		return readindex.Lead{}
	}
	applied := g.Applied().Current()
	now := g.Writes().ScanTime() // before the index
	lead := readindex.Lead{Index: g.Role().Raft().CommitIndex(), Configuration: applied.Configuration, ShardTime: now}
	if !g.Role().HasLatestVoters(applied) {
		return readindex.Lead{}
	}
	if current, leads := g.Role().Leading(); !leads || current != term {
		return readindex.Lead{}
	}
	return lead
}
