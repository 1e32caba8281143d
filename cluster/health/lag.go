package health

import (
	"fmt"
	"slices"
	"strings"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// This file finds the voters that could not take another's place in the quorum now.

const (
	// unappliedSlack is how many entries a follower of an idle shard may have left to apply. It
	// learns that they are committed a moment after the leader.
	unappliedSlack = 16
)

// progress is what a replica reports about its distance from the leader, besides its indexes.
type progress struct {
	caughtUp              bool
	receiving             bool
	arcEpoch, memberEpoch uint64
}

func progressOf(told *adminv1.ReplicaStatus) progress {
	return progress{told.GetCaughtUp(), told.GetReceivingSnapshot(), told.GetArcEpoch(), told.GetMemberEpoch()}
}

// markLagging examines the voters of every shard that has a serving leader to compare them with. It
// leaves out those that another check reports. The shards must be ordered by slot range.
func (s *Report) markLagging() {
	for i := range s.Shards {
		shard := &s.Shards[i]
		at := slices.IndexFunc(shard.Replicas, func(r Replica) bool {
			return shard.Leader != nil && r.NodeID == shard.Leader.ID && r.State == "leader"
		})
		if at < 0 || !shard.Ready || shard.absorbed {
			continue
		}
		leader, truncated := shard.Replicas[at], shard.truncatedTo()
		for j := range shard.Replicas {
			r := &shard.Replicas[j]
			switch {
			case j == at || r.Role != roleVoter || r.Impaired() || r.State == StateQuarantined || !s.node(r.NodeID).Reachable:
			case r.State != "":
				if lag := r.lagBehind(leader, truncated); lag != "" {
					r.Problem, r.Lagging = lag, true
				}
			case leader.memberEpoch > shard.MemberEpoch, i > 0 && s.Shards[i-1].splitsOn(r.NodeID):
				r.inTransit = true
			default:
				r.Problem, r.Lagging = "catching up: the node has not started this replica yet", true
			}
		}
	}
}

// truncatedTo is the highest index up to which a voter has truncated its log. Any voter may become
// the leader, and a replica whose log ends before that index would then need a snapshot.
func (s Shard) truncatedTo() (index uint64) {
	for _, r := range s.Replicas {
		if r.Role == roleVoter {
			index = max(index, r.FirstIndex)
		}
	}
	return index
}

// splitsOn reports whether a node's replica is caught up, and yet has not applied the shard's latest
// split. It is about to do so, which creates the replica of the next shard.
func (s Shard) splitsOn(nodeID string) bool {
	return slices.ContainsFunc(s.Replicas, func(r Replica) bool {
		return r.NodeID == nodeID && r.caughtUp && !r.Lagging && r.arcEpoch < s.ArcEpoch
	})
}

// lagBehind says how a running replica lags behind its leader, or returns "" if it does not.
func (r Replica) lagBehind(leader Replica, truncated uint64) string {
	unapplied := leader.Commit - min(leader.Commit, r.Applied)
	switch {
	case r.receiving:
		return "catching up: receiving a snapshot"
	case r.LastIndex < leader.FirstIndex:
		return "catching up: needs a snapshot"
	case r.LastIndex < truncated:
		return "catching up: needs entries that not all other replicas have kept"
	case r.caughtUp:
		return ""
	case !r.Ready:
		return "catching up: has not heard from the leader"
	case r.LastIndex >= leader.Commit && unapplied <= unappliedSlack: // the next heartbeat will tell it
		return ""
	}
	return fmt.Sprintf("catching up: has applied entry %d of %d", r.Applied, leader.Commit)
}

// lagProblems reports the lagging voters, once for each node.
func (s *Report) lagProblems() (all []Problem) {
	for _, n := range s.Nodes {
		ids := s.shardIDs(func(shard Shard) bool {
			return slices.ContainsFunc(shard.Replicas, func(r Replica) bool { return r.Lagging && r.NodeID == n.ID })
		})
		if len(ids) > 0 {
			all = append(all, Problem{
				Code: ReplicaLagging, Nodes: []string{n.ID}, Shards: ids,
				What: fmt.Sprintf("%s has not caught up on %s", n.Label(), s.shardList(ids)),
				Hint: "do not stop another node until the replicas have caught up; kvctl cluster shards shows their progress",
			})
		}
	}
	return all
}

// Lagging names the nodes whose voters have not caught up, other than those with the given names.
// It is empty if there are none.
func (s *Report) Lagging(except ...string) string {
	var all []string
	for _, p := range s.Problems {
		if p.Code == ReplicaLagging && !slices.Contains(except, s.node(p.Nodes[0]).Name) {
			all = append(all, p.What)
		}
	}
	return strings.Join(all, "; ")
}

// Missing counts the shard's voters that do not run, or whose nodes did not answer. A replica that
// a move or a split is adding or removing is not missing.
func (s Shard) Missing() (n int) {
	for _, r := range s.Replicas {
		if r.Role == roleVoter && !r.inTransit && (r.State == "" || r.State == StateQuarantined) {
			n++
		}
	}
	return n
}

// Tolerates reports whether every shard keeps a majority of its voters without the nodes of the
// given names.
func (s *Report) Tolerates(names ...string) bool {
	return !slices.ContainsFunc(s.Shards, func(shard Shard) bool {
		voters := shard.voters()
		quorum := len(voters)/2 + 1
		return len(slices.DeleteFunc(voters, func(id string) bool { return slices.Contains(names, s.node(id).Name) })) < quorum
	})
}

// ProblemAt returns the first error that concerns a node, an earlier node with its address, or a
// shard that it has a replica of.
func (s *Report) ProblemAt(node NodeRef) (Problem, bool) {
	isHere := func(id string) bool { return id == node.ID || s.node(id).Address == node.Address }
	held := s.shardIDs(func(shard Shard) bool {
		return slices.ContainsFunc(shard.Replicas, func(r Replica) bool { return r.NodeID == node.ID })
	})
	for _, p := range s.Problems {
		if slices.ContainsFunc(p.Nodes, isHere) || slices.ContainsFunc(p.Shards, func(id uint64) bool { return slices.Contains(held, id) }) {
			return p, true
		}
	}
	return Problem{}, false
}
