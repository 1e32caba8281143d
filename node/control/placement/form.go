package placement

import (
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// Form places the data shards of a new cluster on copysets, and numbers them from first on. It returns
// no placements if the nodes do not make two sets.
func Form(nodes []shardmap.Node, factor, shards int, first shardmap.ShardID) ([]shardmap.Placement, Copysets) {
	v := View{Factor: factor}
	var ids []shardmap.NodeID
	for _, n := range nodes {
		v.Nodes, ids = append(v.Nodes, Node{ID: n.ID, Zone: n.Zone}), append(ids, n.ID)
	}
	if v.Copysets = Regroup(v); len(v.Copysets.Sets) == 0 {
		return nil, Copysets{}
	}
	for i, arc := range shardmap.Arcs(shards) {
		rec := shardmap.Record{Shard: first + shardmap.ShardID(i), Arc: arc}
		home := i * len(v.Copysets.Sets) / shards // Neighbors share a set, so that a merge copies nothing.
		for r := range factor {
			rec.Replicas = append(rec.Replicas, shardmap.Replica{Node: v.Copysets.Sets[home][(i+r)%factor], Role: shardmap.Voter})
		}
		v.Records, v.Copysets.Homes[rec.Shard] = append(v.Records, rec), home
	}
	p := newPlanner(v)
	p.rebalance() // fills the nodes that are in no set
	led := make([]Led, shards)
	for i, s := range p.shards {
		led[i] = Led{Shard: s.id, Weight: 1 / float64(shards)}
		for _, m := range s.members {
			led[i].Nodes = append(led[i].Nodes, m.ID)
		}
	}
	for _, h := range Leaders(ids, led) {
		voters := led[h.Shard-first].Nodes
		at := slices.Index(voters, h.To)
		voters[0], voters[at] = h.To, h.From
	}
	placements := make([]shardmap.Placement, shards)
	for i, rec := range v.Records {
		placements[i] = shardmap.Placement{Arc: rec.Arc, Nodes: led[i].Nodes}
	}
	return placements, v.Copysets
}
