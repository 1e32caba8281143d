package controller

import (
	"cmp"
	"context"
	"strings"
	"sync"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// remains describes the surviving replicas of a shard, as far as this node can see them.
type remains struct {
	record   shardmap.Record // the newest that any node has
	term     uint64          // the highest that any replica has seen
	left     map[shardmap.NodeID]group.Position
	answered map[shardmap.NodeID]bool
	alive    map[shardmap.NodeID]bool // according to gossip
	led      bool
	best     shardmap.Replica
	nameOf   func(shardmap.NodeID) string
}

// remainsOf asks every node for its replica of a shard, because the map may lack a recent membership
// change.
func (c *Controller) remainsOf(ctx context.Context, known shardmap.Record) *remains {
	s := &remains{
		record: known, nameOf: c.NameOf, left: make(map[shardmap.NodeID]group.Position),
		answered: make(map[shardmap.NodeID]bool), alive: make(map[shardmap.NodeID]bool),
	}
	var mu sync.Mutex
	fanout.Each(fanout.AtOnce, c.cluster.Map().Nodes(), func(_ int, node shardmap.Node) {
		p, hasLeader, err := c.shards.Position(ctx, node.ID, known.Shard)
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			s.add(node.ID, p, hasLeader)
		}
	})
	for _, id := range c.cluster.Alive() {
		s.alive[id] = true
	}
	return s
}

func (s *remains) add(node shardmap.NodeID, p group.Position, hasLeader bool) {
	s.answered[node] = true
	if p.Replica == 0 || p.Blank {
		return
	}
	s.left[node] = p
	s.term = max(s.term, p.Term, p.LastTerm)
	s.led = s.led || hasLeader
	if p.Record.MemberEpoch > s.record.MemberEpoch {
		s.record = p.Record
	}
}

// choose selects the most up-to-date replica, which is the one that Raft would elect. The lowest id
// breaks ties, so that all nodes that see the same replicas choose the same one. A learner may still
// be receiving its data, so it qualifies only if the nodes of all voters have responded. choose fails
// if the shard still has a quorum, or might have one if slow nodes responded.
func (s *remains) choose() error {
	shard := s.record.Shard
	var silent, missing []string
	voters, answer := 0, 0
	var learner shardmap.Replica
	for _, r := range s.record.Replicas {
		p, here := s.left[r.Node]
		here = here && p.Replica == r.ID
		if s.alive[r.Node] && !s.answered[r.Node] {
			silent = append(silent, s.nameOf(r.Node))
		}
		best := &s.best
		if r.Role == shardmap.Voter {
			voters++
			if here {
				answer++
			} else if !s.answered[r.Node] {
				missing = append(missing, s.nameOf(r.Node))
			}
		} else {
			best = &learner
		}
		if here && (best.ID == 0 || better(p, s.left[best.Node])) {
			*best = r
		}
	}
	if learner.ID != 0 && len(missing) == 0 && (s.best.ID == 0 || better(s.left[learner.Node], s.left[s.best.Node])) {
		s.best = learner
	}
	switch {
	case s.led || answer > voters/2:
		return kverr.New(kverr.Conflict, "shard %d has not lost quorum: %d of %d voters are available; kvctl cluster status shows what it is waiting for", shard, answer, voters)
	case len(silent) > 0:
		return kverr.New(kverr.Conflict, "shard %d may have more surviving replicas: some nodes that gossip still lists as alive did not report (%s); "+
			"if they are stopped, a retry will work within a minute; if they are running, check their logs and links",
			shard, strings.Join(silent, ", "))
	case s.best.ID == 0 && learner.ID != 0:
		return kverr.New(kverr.Conflict, "the only surviving replica of shard %d, on node %s, is a learner and may be incomplete: bring back %s, or save its data with kvctl export --level any --partial and run kvctl shard recreate %[1]d",
			shard, s.nameOf(learner.Node), strings.Join(missing, " or "))
	case s.best.ID == 0:
		return kverr.New(kverr.Conflict, "no replica of shard %d is left: bring back a node that has one, or run kvctl shard recreate %[1]d; "+
			"kvctl export --partial --level any saves the keys of the other shards", shard)
	case s.left[s.best.Node].Record.ArcEpoch < s.record.ArcEpoch:
		return kverr.New(kverr.Conflict, "the surviving replicas of shard %d are from before it was split: save their data with kvctl export --level any --partial, then replace them with kvctl shard recreate %[1]d", shard)
	}
	return nil
}

func better(a, b group.Position) bool {
	return cmp.Or(cmp.Compare(a.LastTerm, b.LastTerm), cmp.Compare(a.LastIndex, b.LastIndex), cmp.Compare(b.Replica, a.Replica)) > 0
}

func (s *remains) toProto() *adminv1.RecoverShardResponse {
	resp := &adminv1.RecoverShardResponse{Best: uint64(s.best.ID)}
	for _, r := range s.record.Replicas {
		one := &adminv1.SurvivingReplica{Replica: uint64(r.ID), NodeId: string(r.Node)}
		if p, here := s.left[r.Node]; here && p.Replica == r.ID {
			one.LastTerm, one.LastIndex, one.Applied = p.LastTerm, p.LastIndex, p.Applied
		} else {
			one.Lost = "its node is unreachable or has no usable replica"
		}
		resp.Replicas = append(resp.Replicas, one)
	}
	return resp
}
