package controller

import (
	"fmt"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

func TestMT1_ACordonedLeaderYieldsOnlyToAnEquallyGoodVoter(t *testing.T) {
	id := func(i int) shardmap.NodeID { return shardmap.NodeID(fmt.Sprintf("%040x", i+1)) }
	m, err := shardmap.NewMap(shardmap.MapSpec{Nodes: []shardmap.Node{{ID: id(0), CordonedUntil: 1}, {ID: id(1)}, {ID: id(2)}}})
	if err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		low, lagging     [3]bool
		broken, diverged bool
		want             int
	}{
		"the one that leads least":  {want: 1},
		"the one that is current":   {lagging: [3]bool{1: true}, want: 2},
		"the one that has space":    {low: [3]bool{true, true}, want: 2},
		"all disks are low":         {low: [3]bool{true, true, true}, want: 1},
		"only the leader has space": {low: [3]bool{false, true, true}},
		"the others have no link":   {broken: true},
		"the replicas differ":       {diverged: true},
	} {
		c, shard := new(Controller), &adminv1.ShardSummary{Record: &kvv1.ShardRecord{Shard: 2}, LeaderNode: string(id(0)), Ready: true}
		status := &adminv1.ClusterStatusResponse{Shards: []*adminv1.ShardSummary{shard}}
		for i := range 3 {
			node, replica := string(id(i)), uint64(i+1)
			shard.Record.Replicas = append(shard.Record.Replicas, &kvv1.Replica{Id: replica, NodeId: node, Role: kvv1.Role_ROLE_VOTER})
			shard.Replicas = append(shard.Replicas, &adminv1.ReplicaStatus{Replica: replica, NodeId: node, CaughtUp: new(!tc.lagging[i])})
			status.Nodes = append(status.Nodes, &adminv1.NodeSummary{
				Node: &kvv1.NodeInfo{Id: node}, Reachable: true, Phase: PhaseServing, Leaders: uint32(i),
				Disk: &adminv1.DiskUsage{SpaceLevel: map[bool]string{false: "ok", true: "low"}[tc.low[i]]},
			})
		}
		if tc.broken {
			c.broken = map[placement.Link]time.Time{placement.LinkBetween(id(1), id(2)): {}}
		}
		if tc.diverged {
			shard.Divergence = &adminv1.Verification{Different: true}
		}
		leader := id(0)
		for _, h := range c.offCordoned(m, status) {
			leader = h.To
		}
		if leader != id(tc.want) {
			t.Errorf("%s: the leader is %s, want %s", name, leader, id(tc.want))
		}
	}
}

func TestMT1_ACordonedNodeIsTheLastWayAroundABrokenLink(t *testing.T) {
	id := func(i int) shardmap.NodeID { return shardmap.NodeID(fmt.Sprintf("%040x", i)) }
	leader, cordoned, other := id(1), id(2), id(3)
	m, err := shardmap.NewMap(shardmap.MapSpec{Nodes: []shardmap.Node{{ID: leader}, {ID: cordoned, CordonedUntil: 1}, {ID: other}}})
	if err != nil {
		t.Fatal(err)
	}
	for want, broken := range map[shardmap.NodeID][]placement.Link{
		other:    {placement.LinkBetween(leader, id(4))},
		cordoned: {placement.LinkBetween(leader, id(4)), placement.LinkBetween(other, id(5))},
	} {
		shard := withoutCordoned(m, placement.Led{Shard: 2, Nodes: []shardmap.NodeID{leader, cordoned, other}}, broken)
		if got := placement.AwayFromLinks(broken, []placement.Led{shard}); len(got) != 1 || got[0].To != want {
			t.Errorf("the transfers are %v, want one to %s", got, want)
		}
	}
}

func TestMT1_RebalancingSkipsACordonedNode(t *testing.T) {
	o := observe(3, 6, 0)
	o.spec.Nodes[1].CordonedUntil = 1
	due := o.transfers(t)
	if len(due) == 0 {
		t.Fatal("one node leads all shards, but no transfer is planned")
	}
	for _, h := range due {
		if h.To == nodeID(1) {
			t.Errorf("the leadership of shard %d goes to the cordoned node", h.Shard)
		}
	}
}
