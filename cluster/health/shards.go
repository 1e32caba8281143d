package health

import (
	"fmt"
	"slices"
	"strings"
)

// saveTheRest is how to get at what a shard without a majority has left.
const saveTheRest = "save the surviving data with kvctl export --level any --partial, then run kvctl shard recover for the shards without quorum; the most recent writes may be lost (docs/operate/repair.md)"

// outvoted reports whether a shard has lost quorum but still has a replica to recover from.
func (s *Report) outvoted() bool {
	return slices.ContainsFunc(s.Shards, func(shard Shard) bool {
		voters, there := 0, 0
		for _, r := range shard.Replicas {
			if r.Role == roleVoter {
				voters++
				if r.State != "" && r.State != StateQuarantined {
					there++
				}
			}
		}
		return voters > 0 && there <= voters/2 && !s.lost(shard)
	})
}

// Leaderless names the shards without a leader that serves; empty if all have
// one.
func (s *Report) Leaderless() string {
	ids := s.unservedIDs()
	switch {
	case len(s.Shards) == 0:
		return "it has no shards"
	case len(ids) > 0:
		return "no leader serves shard " + joinIDs(ids)
	}
	return ""
}

// unservedIDs are the shards without a leader that serves.
func (s *Report) unservedIDs() []uint64 {
	return s.shardIDs(func(shard Shard) bool { return (shard.Leader == nil || !shard.Ready) && !shard.absorbed })
}

// unserved is the shards that nobody serves, as one problem, and what may be the
// reason; away are the nodes that cannot be reached and may come back.
func (s *Report) unserved(away []string) []Problem {
	ids := slices.DeleteFunc(s.unservedIDs(), func(id uint64) bool { return s.awaitsSeed(*s.Shard(id)) })
	if len(ids) == 0 {
		return nil
	}
	hint := "an election takes a second or two, so check again; if the problem persists, inspect the replicas with kvctl cluster shards"
	if len(s.Disconnected()) > 0 {
		hint = "a leader needs links to a majority of its shard's replicas: repair the broken links"
	}
	if len(away) > 0 {
		hint = "a shard needs a majority of its replicas: bring back " + strings.Join(away, " or ") +
			", unless an election is in progress, which takes a second or two" + s.restartCaveat(s.Nodes...)
	}
	switch lost := s.outvoted(); {
	case lost && len(away) > 0:
		hint += "; " + s.unlessPartitioned("if their data is permanently lost, "+saveTheRest)
	case lost:
		hint = s.unlessPartitioned(saveTheRest)
	}
	return []Problem{{Code: ShardUnavailable, Shards: ids, What: s.shardsHave(ids) + " no serving leader", Hint: hint}}
}

// lost reports whether every replica of a shard is unreachable or quarantined.
func (s *Report) lost(shard Shard) bool {
	return shard.Leader == nil && !s.awaitsSeed(shard) && !slices.ContainsFunc(shard.Replicas, func(r Replica) bool {
		// A reachable node that does not report its replica may be about to create it.
		return r.State != StateQuarantined && (r.State != "" || s.node(r.NodeID).Reachable)
	})
}

func (s *Report) lostShards() []Problem {
	ids := s.shardIDs(s.lost)
	if len(ids) == 0 {
		return nil
	}
	// The system shard has the lowest id, and the others cannot be recreated without it.
	argument := "SHARD for each of the shards " + joinIDs(slices.Sorted(slices.Values(ids))) + ", in that order"
	if len(ids) == 1 {
		argument = joinIDs(ids)
	}
	return []Problem{{
		Code: ShardLost, Shards: ids, What: s.shardsHave(ids) + " no running replica",
		Hint: s.unlessPartitioned("if no replica can be brought back, save the other shards with kvctl export --level any --partial, " +
			"then run kvctl shard recreate " + argument + "; --from restores a data shard's keys from a backup (docs/operate/repair.md)"),
	}}
}

// underReplicated compares voters with the replication factor. A move does not trigger it,
// because a healthy voter leaves only after its replacement votes.
func (s *Report) underReplicated() []Problem {
	ids := s.shardIDs(func(shard Shard) bool { return len(shard.voters()) < int(s.Factor) })
	if len(ids) == 0 {
		return nil
	}
	hint := "kvctl cluster plan shows whether the missing replicas are being added"
	if serving := s.servingNodes(); serving < int(s.Factor) {
		hint = fmt.Sprintf("replication factor %d needs %[1]d running nodes, and the cluster has %d: start more with kvnode --join", s.Factor, serving)
	}
	return []Problem{{
		Code: UnderReplicated, Shards: ids, Hint: hint,
		What: fmt.Sprintf("%s fewer than %d voting replicas", s.shardsHave(ids), s.Factor),
	}}
}

func (s *Report) shardIDs(match func(Shard) bool) (ids []uint64) {
	for _, shard := range s.Shards {
		if match(shard) {
			ids = append(ids, shard.ID)
		}
	}
	return ids
}
