package registry

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/seedmark"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

// FirstDataShard is the id of the first shard that holds users' keys.
const FirstDataShard = shardmap.SystemShard + 1

// FirstEntries is everything a newly formed cluster's system shard holds: all nodes,
// the system shard's own record, the data shards placed over the nodes, the level,
// and the cluster entry, which comes last (REG3). It depends on the plan alone (REG2);
// the plan must be valid.
func FirstEntries(plan *peerv1.Plan) ([]Entry, error) {
	var entries []Entry
	var nodes []shardmap.Node
	for _, info := range plan.GetNodes() {
		node, err := wire.NodeFromProto(info)
		if err != nil {
			return nil, err
		}
		entries = append(entries, NodeEntry(node))
		nodes = append(nodes, node)
	}
	system, err := wire.RecordFromProto(plan.GetSystem())
	if err != nil {
		return nil, err
	}
	entries = append(entries, ShardEntry(system))
	placements, copysets, err := placeShards(plan, nodes)
	if err != nil {
		return nil, fmt.Errorf("place %d shards: %w", plan.GetShards(), err)
	}
	if len(copysets.Sets) > 0 {
		entries = append(entries, CopysetsEntry(copysets))
	}
	next := shardmap.ReplicaID(plan.GetNextReplica())
	for i, p := range placements {
		rec := shardmap.Record{Shard: FirstDataShard + shardmap.ShardID(i), Arc: p.Arc, ArcEpoch: 1, MemberEpoch: 1}
		if plan.GetSeedBackup() != "" { // the controller adds the other replicas once this one is seeded
			rec.MemberEpoch, p.Nodes = seedmark.MemberEpoch, p.Nodes[:1]
		}
		for _, node := range p.Nodes {
			rec.Replicas = append(rec.Replicas, shardmap.Replica{ID: next, Node: node, Role: shardmap.Voter})
			next++
		}
		entries = append(entries, ShardEntry(rec))
	}
	if level := int(plan.GetFormat()); level > shardmap.FirstLevel {
		entries = append(entries, LevelEntry(level))
	}
	if backup := plan.GetSeedBackup(); backup != "" {
		entries = append(entries, RestoringEntry(backup+seedmark.Suffix))
	}
	if plan.GetEnforceAccess() {
		entries = append(entries, AccessEntry(&adminv1.AccessTable{Mode: adminv1.AccessMode_ACCESS_MODE_ENFORCE}))
	}
	formed := proto.CloneOf(plan)
	formed.NextReplica = uint64(next)
	return append(entries, clusterEntry(formed)), nil
}

func placeShards(plan *peerv1.Plan, nodes []shardmap.Node) ([]shardmap.Placement, placement.Copysets, error) {
	spec := shardmap.PlaceSpec{Shards: int(plan.GetShards()), ReplicationFactor: int(plan.GetReplicationFactor())}
	if plan.GetCopysets() {
		if placements, copysets := placement.Form(nodes, spec.ReplicationFactor, spec.Shards, FirstDataShard); placements != nil {
			return placements, copysets, nil
		}
	}
	for _, node := range nodes {
		spec.Nodes = append(spec.Nodes, shardmap.Weighted{Node: node, Weight: 1})
	}
	placements, err := shardmap.Place(spec)
	return placements, placement.Copysets{}, err
}
