package cluster

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/shardmap"
)

// leaderMove hands the leadership of a shard from one node to another.
type leaderMove struct {
	Shard    uint64
	From, To health.NodeRef
}

// leaderCount is how many shards a node leads.
type leaderCount struct {
	health.NodeRef
	Leaders int
}

// planLeaders spreads the leaderships so that no further move, and no chain of them,
// would bring two nodes nearer to each other: where replicas allow it no node leads
// two shards more than another. It moves as few as that takes, and only to voters that
// follow, on nodes that answer and have disk space and no broken link.
func planLeaders(s *health.Report) (moves []leaderMove, counts []leaderCount) {
	fit := map[shardmap.NodeID]health.NodeRef{}
	var nodes []shardmap.NodeID
	disconnected := s.Disconnected()
	for i := range s.Nodes {
		if n := &s.Nodes[i]; fitToLead(n) && !disconnected[n.ID] {
			id := shardmap.NodeID(n.ID)
			fit[id], nodes = n.NodeRef, append(nodes, id)
		}
	}
	var shards []*health.Shard
	var voters [][]shardmap.NodeID
	for i := range s.Shards {
		if of := possibleLeaders(&s.Shards[i], fit); of != nil {
			shards, voters = append(shards, &s.Shards[i]), append(voters, of)
		}
	}
	leads := map[shardmap.NodeID]int{}
	for i, id := range shardmap.SpreadLeaders(nodes, voters) {
		leads[id]++
		if id != voters[i][0] {
			moves = append(moves, leaderMove{shards[i].ID, *shards[i].Leader, fit[id]})
		}
	}
	for _, id := range nodes {
		counts = append(counts, leaderCount{fit[id], leads[id]})
	}
	slices.SortFunc(moves, func(a, b leaderMove) int { return cmp.Compare(a.Shard, b.Shard) })
	return moves, counts
}

// possibleLeaders are the fit nodes that could lead the shard, its leader first; none
// where the leader is not fit, or there is none who could hand it over.
func possibleLeaders(s *health.Shard, fit map[shardmap.NodeID]health.NodeRef) []shardmap.NodeID {
	if s.Leader == nil {
		return nil
	}
	leader := shardmap.NodeID(s.Leader.ID)
	if _, ok := fit[leader]; !ok {
		return nil
	}
	of := []shardmap.NodeID{leader}
	for _, r := range s.Replicas {
		id := shardmap.NodeID(r.NodeID)
		if _, ok := fit[id]; ok && id != leader && r.Role == "voter" && r.Ready && !r.Impaired() {
			of = append(of, id)
		}
	}
	return of
}

// leadersNow counts how many shards those nodes lead that are fit to lead.
func leadersNow(s *health.Report) []leaderCount {
	counts := []leaderCount{}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if !fitToLead(n) {
			continue
		}
		count := leaderCount{NodeRef: n.NodeRef}
		for _, shard := range s.Shards {
			if shard.Leader != nil && shard.Leader.ID == n.ID {
				count.Leaders++
			}
		}
		counts = append(counts, count)
	}
	return counts
}

func fitToLead(n *health.Node) bool { return n.Reachable && n.Replicas > 0 && whyNotLead(n) == "" }

// whyNotLead is why a running node should not lead; empty if it may.
func whyNotLead(n *health.Node) string {
	switch {
	case n.Cordoned():
		return "it is cordoned"
	case n.Slow != "":
		return "it is marked as slow"
	case n.Hangs:
		return "its disk is stalled"
	case n.Level == "" || n.Level == "ok":
		return ""
	}
	return "it is low on disk space" + n.FreeNote()
}

// leftOut says which nodes that answer get no leadership, and why.
func leftOut(s *health.Report) []string {
	var out []string
	disconnected := s.Disconnected()
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Reachable && n.Replicas > 0 && !fitToLead(n) {
			out = append(out, fmt.Sprintf("%s is skipped: %s", n.Label(), whyNotLead(n)))
		} else if disconnected[n.ID] {
			out = append(out, n.Label()+" is skipped: it has a broken link")
		}
	}
	return out
}
