package health

import (
	"fmt"
	"slices"
	"strings"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// Problem is something that keeps the cluster from being healthy.
type Problem struct {
	What string `json:"what"`
	Hint string `json:"hint"` // what a person could do; empty when there is nothing to say
}

// findProblems lists what keeps the cluster from being healthy: nodes first, then
// shards, then replicas.
func (s *Report) findProblems() []Problem {
	all := []Problem{}
	hangs := make(map[string]bool)
	var away []string // those who may come back
	for _, n := range s.Nodes {
		switch heir := s.heirOf(n); {
		case n.Reachable:
			all = append(all, s.linkProblems(n)...)
		case heir != "":
			all = append(all, Problem{
				What: fmt.Sprintf("%s is not reachable, and another node, %s, has its address", n.Label(), heir),
				Hint: s.wayOut(),
			})
		default:
			away = append(away, n.Label())
			what := n.Label() + " is not reachable"
			if n.reason == adminv1.LinkReason_LINK_REASON_OTHER_CLUSTER {
				what += ", and a node that is not of this cluster has its address"
			}
			all = append(all, Problem{What: what, Hint: awayHint(n)})
		}
		all = append(all, n.problems(n.Label())...)
		hangs[n.ID] = n.Hangs
	}
	all = append(all, s.unserved(away)...)
	if s.Restoring != "" {
		all = append(all, Problem{
			What: "it has a part of backup " + s.Restoring + " only, which is being restored",
			Hint: "wait for kvctl backup restore, or repeat it if it was cut short",
		})
	}
	switch {
	case s.ClusterID == "" && len(s.Shards) == 0:
		all = append(all, Problem{What: "not formed yet", Hint: "form the cluster with: kvctl cluster init"})
	case len(s.Shards) == 0:
		all = append(all, Problem{What: "it has no shards"})
	}
	for _, shard := range s.Shards {
		for _, r := range shard.Replicas {
			switch {
			case r.State == StateQuarantined:
				all = append(all, Problem{
					What: fmt.Sprintf("shard %d's replica on %s is quarantined", shard.ID, r.Label()),
					Hint: "kvctl cluster shards shows why a replica is quarantined; its shard goes on while a majority of the others is sound",
				})
			case r.Problem != "" && !hangs[r.NodeID]: // what holds for a whole node is said once
				all = append(all, Problem{
					What: fmt.Sprintf("shard %d's replica on %s: %s", shard.ID, r.Label(), oneLine(r.Problem)),
					Hint: "kvctl cluster nodes shows the disks of all nodes",
				})
			}
		}
	}
	return all
}

// saveTheRest is how to get at what a shard without a majority has left.
const saveTheRest = "kvctl export --level any saves what shards without a majority have left, and kvctl shard recover has them go on with it; the newest writes may be missing (docs/repair.md)"

// wayOut is how every key gets all its copies again after a replica was lost for good.
func (s *Report) wayOut() string {
	if s.outvoted() {
		return saveTheRest
	}
	return "other nodes get the replicas of one that stays away for --repair-after, if there are enough; " +
		"at once with: kvctl node replace ID (docs/repair.md)"
}

// outvoted reports whether a shard has no majority of its voters.
func (s *Report) outvoted() bool {
	return slices.ContainsFunc(s.Shards, func(shard Shard) bool {
		voters, there := 0, 0
		for _, r := range shard.Replicas {
			if r.Role == "voter" {
				voters++
				if r.State != "" && r.State != StateQuarantined {
					there++
				}
			}
		}
		return voters > 0 && there <= voters/2
	})
}

// heirOf is the id of the node that answers at the address of one that does not;
// empty if there is none.
func (s *Report) heirOf(gone Node) string {
	for _, n := range s.Nodes {
		if !gone.Reachable && n.Reachable && n.Address == gone.Address {
			return shardmap.NodeID(n.ID).Short()
		}
	}
	return ""
}

// Summary says in words what keeps the cluster from being healthy.
func (s *Report) Summary() string {
	var all []string
	for _, p := range s.Problems {
		all = append(all, p.What)
	}
	return strings.Join(all, "; ")
}

// Hints are what to do about the problems, each once.
func (s *Report) Hints() []string {
	var hints []string
	for _, p := range s.Problems {
		if p.Hint != "" && !slices.Contains(hints, p.Hint) {
			hints = append(hints, p.Hint)
		}
	}
	return hints
}

// Leaderless names the shards without a leader that serves; empty if all have
// one.
func (s *Report) Leaderless() string {
	ids := s.unservedIDs()
	switch {
	case len(s.Shards) == 0:
		return "it has no shards"
	case len(ids) > 0:
		return "no leader serves shard " + strings.Join(ids, ", ")
	}
	return ""
}

// unservedIDs are the shards without a leader that serves.
func (s *Report) unservedIDs() (ids []string) {
	for _, shard := range s.Shards {
		if shard.Leader == nil || !shard.Ready {
			ids = append(ids, fmt.Sprint(shard.ID))
		}
	}
	return ids
}

// unserved is the shards that nobody serves, as one problem, and what may be the
// reason; away are the nodes that cannot be reached and may come back.
func (s *Report) unserved(away []string) []Problem {
	ids := s.unservedIDs()
	hint := "an election takes a second or two: look again; then kvctl cluster shards shows each replica"
	if len(away) > 0 {
		hint = "a shard needs a majority of its replicas: bring back " + strings.Join(away, " or ") +
			", unless an election is going on, which takes a second or two"
	}
	switch lost := s.outvoted(); {
	case lost && len(away) > 0:
		hint += "; if their data is lost for good, " + saveTheRest
	case lost:
		hint = saveTheRest
	}
	switch n := len(ids); {
	case n == 0:
		return nil
	case n == 1:
		return []Problem{{What: "shard " + ids[0] + " has no leader that serves", Hint: hint}}
	case n <= 3:
		return []Problem{{What: "shards " + strings.Join(ids, ", ") + " have no leader that serves", Hint: hint}}
	}
	return []Problem{{What: fmt.Sprintf("%d of %d shards have no leader that serves", len(ids), len(s.Shards)), Hint: hint}}
}

var oneLine = strings.NewReplacer("\n", "; ", "\t", " ").Replace
