package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// shrinkingCluster has the nodes n0, n1 and so on, one for each letter of zones. Only n0 has a replica.
type shrinkingCluster struct {
	cmdtest.Member
	zones    string
	address  atomic.Value
	draining atomic.Bool
	blanks   atomic.Int32 // how many answers during the drain come from a node with an empty disk
}

func (c *shrinkingCluster) ClusterStatus(context.Context, *adminv1.ClusterStatusRequest) (*adminv1.ClusterStatusResponse, error) {
	if c.draining.Load() && c.blanks.Add(-1) >= 0 {
		return &adminv1.ClusterStatusResponse{}, nil
	}
	status := &adminv1.ClusterStatusResponse{ClusterId: c.Cluster, ReplicationFactor: 3, Shards: []*adminv1.ShardSummary{{
		LeaderNode: "n0", Ready: true,
		Record:   &kvv1.ShardRecord{Shard: 1, Replicas: []*kvv1.Replica{{Id: 1, NodeId: "n0", Role: kvv1.Role_ROLE_VOTER}}},
		Replicas: []*adminv1.ReplicaStatus{{Replica: 1, NodeId: "n0", Ready: true}},
	}}}
	for i, zone := range c.zones {
		name := fmt.Sprint("n", i)
		node := &kvv1.NodeInfo{Id: name, Name: name, Zone: string(zone), Address: c.address.Load().(string)}
		status.Nodes = append(status.Nodes, &adminv1.NodeSummary{Node: node, Reachable: true})
	}
	return status, nil
}

func (c *shrinkingCluster) DrainNode(_ context.Context, r *adminv1.DrainNodeRequest) (*adminv1.DrainNodeResponse, error) {
	c.draining.Store(!r.GetCancel())
	return &adminv1.DrainNodeResponse{}, nil
}

func (c *shrinkingCluster) scaleToThree(t *testing.T, flags ...string) (int, string) {
	c.Cluster = "c"
	address := cmdtest.ServeAdmin(t, c)
	c.address.Store(address)
	return kvctl.RunAgainst(t, address, append([]string{"cluster", "scale", "prepare", "3", "--prefix=n"}, flags...)...)
}

func TestScalingDownKeepsZones(t *testing.T) {
	for _, tc := range []struct {
		zones, flags string
		code         int
	}{
		{"aabc", "", exit.Conflict},
		{"aabc", "--allow-fewer-zones", exit.OK},
		{"abcd", "", exit.OK},
		{"aabb", "", exit.OK},
	} {
		c := &shrinkingCluster{zones: tc.zones}
		if code, out := c.scaleToThree(t, strings.Fields(tc.flags)...); code != tc.code || c.draining.Load() != (code == exit.OK) {
			t.Errorf("%+v: exit code %d, draining %t: %s", tc, code, c.draining.Load(), out)
		}
	}
}

func TestAnEmptyNodeDoesNotEndADrain(t *testing.T) {
	c := &shrinkingCluster{zones: "aaaa"}
	c.blanks.Store(2)
	if code, out := c.scaleToThree(t); code != exit.OK || c.blanks.Load() >= 0 {
		t.Errorf("the drain did not wait for a member's answer: exit code %d: %s", code, out)
	}
}
