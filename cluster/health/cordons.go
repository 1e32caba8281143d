package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// Cordoned reports whether the node is cordoned for maintenance.
func (n Node) Cordoned() bool { return !n.CordonedUntil.IsZero() }

func cordonOf(n *kvv1.NodeInfo) time.Time {
	if n.GetCordonedUntilUs() == 0 {
		return time.Time{}
	}
	return time.UnixMicro(int64(n.GetCordonedUntilUs())).UTC()
}

func (n Node) cordonProblems() []Problem {
	if !n.Cordoned() {
		return nil
	}
	return []Problem{{
		Code: NodeCordoned, What: n.Label() + " is cordoned until " + n.CordonedUntil.Format(time.RFC3339),
		Hint: "when its maintenance is finished, run kvctl node uncordon " + n.argument(),
	}}
}

// maintenanceHint is what to do about a cordoned node that is unreachable.
func (n Node) maintenanceHint() string {
	return n.Label() + " is cordoned for maintenance: start it with its data directory before the cordon expires, and stop no other node until then"
}

// StopRisk says why stopping a node now would interrupt a shard, or returns "" if it would not. It
// does not count on other cordoned nodes, which may be stopped at any time (MT3).
func (s *Report) StopRisk(id string) string {
	if len(s.Shards) == 0 {
		return "the queried node knows no shards"
	}
	for _, shard := range s.Shards {
		// A learner may be promoted at any moment.
		if slices.ContainsFunc(shard.Replicas, func(r Replica) bool { return r.NodeID == id && r.Role != roleVoter }) {
			return fmt.Sprintf("its replica of shard %d is still moving", shard.ID)
		}
		voters := shard.voters()
		if !slices.Contains(voters, id) {
			continue
		}
		if shard.Leader == nil || !shard.Ready {
			return fmt.Sprintf("shard %d has no serving leader", shard.ID)
		}
		if shard.divergence != nil {
			return fmt.Sprintf("the replicas of shard %d differ", shard.ID)
		}
		remaining, why := 0, "it has fewer than 3 voters"
		for _, r := range shard.Replicas {
			if r.Role != roleVoter || r.NodeID == id {
				continue
			}
			if problem := s.unreliable(shard, r); problem != "" {
				why = r.Label() + " " + problem
			} else {
				remaining++
			}
		}
		if remaining <= len(voters)/2 {
			return fmt.Sprintf("shard %d would lose its quorum, because %s", shard.ID, why)
		}
	}
	if led := s.shardIDs(func(shard Shard) bool { return shard.Leader != nil && shard.Leader.ID == id }); len(led) > 0 {
		return "it still leads " + s.shardList(led)
	}
	return ""
}

// These begin the problems of a replica that have no bearing on its quorum.
const (
	ephemeralFull = "rejecting new ephemeral keys"
	commandFault  = "a command on a collection has failed"
)

// Impaired reports whether the replica has a problem that may keep it from replicating or leading.
func (r Replica) Impaired() bool {
	return r.Problem != "" && !strings.HasPrefix(r.Problem, ephemeralFull) && !strings.HasPrefix(r.Problem, commandFault)
}

// unreliable says why a shard's quorum must not depend on a voter, or returns "".
func (s *Report) unreliable(shard Shard, r Replica) string {
	switch node := s.node(r.NodeID); {
	case !node.Reachable:
		return "is unreachable"
	case node.Cordoned():
		return "is also cordoned"
	case !node.Serving():
		return "is " + node.Phase
	case node.Hangs, node.Level == spaceCritical:
		return "has a stalled or full disk"
	case node.Level == spaceLow && !s.mostlyLow(shard):
		return "is low on disk space, so the shard would refuse puts"
	case slices.ContainsFunc(s.node(shard.Leader.ID).Broken, func(l BrokenLink) bool { return l.NodeID == r.NodeID }):
		return "has no link from the leader"
	case r.Lagging:
		return "has not caught up"
	case r.Impaired():
		return fmt.Sprintf("reports %q", r.Problem)
	case !r.Ready:
		return "has no working replica of it"
	}
	return ""
}

// mostlyLow reports whether a shard already refuses puts, because no quorum of its voters has space.
func (s *Report) mostlyLow(shard Shard) bool {
	voters, withSpace := shard.voters(), 0
	for _, id := range voters {
		if level := s.node(id).Level; level != spaceLow && level != spaceCritical {
			withSpace++
		}
	}
	return withSpace <= len(voters)/2
}
