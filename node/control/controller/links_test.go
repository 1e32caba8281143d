package controller

import (
	"slices"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

// A transfer refuses writes while it waits for its target, and would be repeated until that has caught up.
func TestALeaderLeavesABrokenLinkOnlyForAVoterThatHasCaughtUp(t *testing.T) {
	shard := &adminv1.ShardSummary{Record: &kvv1.ShardRecord{Shard: 2}, LeaderNode: "leader"}
	running := make(map[shardmap.NodeID]*adminv1.NodeSummary)
	for i, node := range []string{"leader", "current", "lagging"} {
		id := uint64(i + 1)
		shard.Record.Replicas = append(shard.Record.Replicas, &kvv1.Replica{Id: id, NodeId: node, Role: kvv1.Role_ROLE_VOTER})
		shard.Replicas = append(shard.Replicas, &adminv1.ReplicaStatus{Replica: id, NodeId: node, CaughtUp: new(node != "lagging")})
		running[shardmap.NodeID(node)] = &adminv1.NodeSummary{Disk: &adminv1.DiskUsage{SpaceLevel: diskspace.OK.String()}}
	}
	if got := new(Controller).successors(shard, running).Nodes; !slices.Equal(got, []shardmap.NodeID{"leader", "current"}) {
		t.Errorf("the shard may be led by %v", got)
	}
}
