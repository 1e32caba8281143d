package controller

import (
	"testing"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/placement"
	"github.com/ringfort/ringfort/raftstore/diskspace"
)

func TestALaggingReplicaIsGivenNoLeadership(t *testing.T) {
	for name, caughtUp := range map[string]*bool{"caught up": proto.Bool(true), "lagging": proto.Bool(false), "older node": nil} {
		c := &Controller{view: placement.View{Nodes: []placement.Node{{ID: "a"}, {ID: "b"}}}}
		status := &adminv1.ClusterStatusResponse{}
		for _, id := range []string{"a", "b"} {
			status.Nodes = append(status.Nodes, &adminv1.NodeSummary{
				Node: &kvv1.NodeInfo{Id: id}, Reachable: true, Phase: PhaseServing, Disk: &adminv1.DiskUsage{SpaceLevel: diskspace.OK.String()},
			})
		}
		for shard := range uint64(4) {
			status.Shards = append(status.Shards, &adminv1.ShardSummary{
				Record:     &kvv1.ShardRecord{Shard: shard + 2, Replicas: []*kvv1.Replica{{NodeId: "a"}, {NodeId: "b"}}},
				LeaderNode: "a", Ready: true, Replicas: []*adminv1.ReplicaStatus{{NodeId: "b", CaughtUp: caughtUp}},
			})
		}
		if due := c.unevenLeaders(status); (len(due) == 0) != (name == "lagging") {
			t.Errorf("%s: the transfers are %v", name, due)
		}
	}
}
