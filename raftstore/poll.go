package raftstore

import (
	"slices"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has a replica's two parts in the polls of package readindex: asking and answering.

// polledGroup is a Group as polls see it.
type polledGroup Group

// Standing implements readindex.Replica.
func (p *polledGroup) Standing() (readindex.Standing, bool) {
	g := (*Group)(p)
	leader, known := g.Leader()
	applied := g.applied.Load()
	s := readindex.Standing{Shard: g.shard, Term: g.raft.CurrentTerm(), Members: applied.record.Replicas, Configuration: applied.configuration}
	s.Lead = g.lead(s.Term)
	own, member := applied.record.On(g.store.opts.Self)
	return s, member && own.ID == g.replica && known && (s.Lead.Index != 0 || leader.Node != g.store.opts.Self)
}

// answerPoll answers a peer's poll from memory. A poll proves nothing to the node that answers it,
// because it may have been delayed on its way.
func (s *Store) answerPoll(poll *peerv1.Poll) *peerv1.PollResult {
	r := &peerv1.PollResult{SameTerm: make([]bool, len(poll.Groups))}
	if s.dead.Load() {
		return r
	}
	for i, id := range poll.Groups {
		g, ok := s.Group(shardmap.ShardID(id))
		if r.SameTerm[i] = ok && uint64(g.replica) == poll.Replicas[i] && g.raft.CurrentTerm() == poll.Terms[i]; !r.SameTerm[i] {
			continue
		}
		if lead := g.lead(poll.Terms[i]); lead.Index != 0 {
			r.Led, r.Indexes = append(r.Led, uint32(i)), append(r.Indexes, lead.Index)
			r.Configurations, r.ShardTimeUs = append(r.Configurations, lead.Configuration), append(r.ShardTimeUs, lead.ShardTime)
		}
	}
	return r
}

// lead is the replica's answer as the leader of a term. It is empty unless the replica serves in that
// term, and has applied a configuration with the voters of its latest one (R1).
func (g *Group) lead(term uint64) readindex.Lead {
	t := g.leadership.Load()
	if t == nil || t.term != term || !t.ready.Load() {
		return readindex.Lead{}
	}
	applied := g.applied.Load()
	now := g.scanTime() // before the index
	lead := readindex.Lead{Index: g.raft.CommitIndex(), Configuration: applied.configuration, ShardTime: now}
	if !g.hasLatestVoters(applied) {
		return readindex.Lead{}
	}
	if current, leads := g.leading(); !leads || current != term {
		return readindex.Lead{}
	}
	return lead
}

// hasLatestVoters reports whether an applied state has the voters of Raft's latest configuration.
func (g *Group) hasLatestVoters(applied *appliedState) bool {
	if g.raft.LastIndex() == applied.index { // the log holds nothing that could differ
		return true
	}
	latest := g.raft.GetConfiguration()
	return latest.Error() == nil && sameVoters(latest.Configuration(), applied.record.Replicas)
}

func sameVoters(conf raft.Configuration, members []shardmap.Replica) bool {
	voters := 0
	for _, m := range members {
		if m.Role == shardmap.Voter {
			voters++
		}
	}
	for _, server := range conf.Servers {
		if server.Suffrage != raft.Voter {
			continue
		}
		node, id, err := transport.ParseServerID(string(server.ID))
		if err != nil || !slices.Contains(members, shardmap.Replica{ID: id, Node: node, Role: shardmap.Voter}) {
			return false
		}
		voters--
	}
	return voters == 0
}
