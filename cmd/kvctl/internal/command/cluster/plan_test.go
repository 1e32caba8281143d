package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/manual"
)

// balancedCluster has three nodes with the given disk and a fourth with room, and plans no move.
type balancedCluster struct {
	cmdtest.Member
	address string
	disk    *adminv1.DiskUsage
	spare   uint64 // data on the fourth node
	sets    []*adminv1.Copyset
}

func (c *balancedCluster) ClusterStatus(context.Context, *adminv1.ClusterStatusRequest) (*adminv1.ClusterStatusResponse, error) {
	status := &adminv1.ClusterStatusResponse{ClusterId: c.Cluster, Shards: []*adminv1.ShardSummary{{
		Record:     &kvv1.ShardRecord{Shard: uint64(shardmap.SystemShard), Replicas: []*kvv1.Replica{{Id: 1, NodeId: "n1", Role: kvv1.Role_ROLE_VOTER}}},
		LeaderNode: "n1", Ready: true, Replicas: []*adminv1.ReplicaStatus{{Replica: 1, NodeId: "n1", State: "leader", Ready: true}},
	}}}
	for i, disk := range []*adminv1.DiskUsage{c.disk, c.disk, c.disk, {SpaceLevel: "ok", StateBytes: c.spare}} {
		name := fmt.Sprint("n", i+1)
		status.Nodes = append(status.Nodes, &adminv1.NodeSummary{
			Node: &kvv1.NodeInfo{Id: name, Name: name, Address: c.address}, Reachable: true, Phase: "serving", Disk: disk,
		})
	}
	return status, nil
}

func (c *balancedCluster) PlacementPlan(context.Context, *adminv1.PlacementPlanRequest) (*adminv1.PlacementPlanResponse, error) {
	return &adminv1.PlacementPlanResponse{Copysets: c.sets}, nil
}

func TestThePlanOfAFullClusterSaysWhatIsNeeded(t *testing.T) {
	const gib = 1 << 30
	for _, tc := range []struct {
		level       string
		data, spare uint64
		want        string
	}{
		{"ok", 12 * gib, 12 * gib, ""},
		{"low", 12 * gib, 12 * gib, "free or add 4.0 GiB on n1, 4.0 GiB on n2, 4.0 GiB on n3, or add about 2 more nodes"},
		{"low", 80 * gib, 80 * gib, "or add about 1 more node\n"},
		{"low", 80 * gib, 0, "spread the data"},
		{"critical", 3 * gib, 3 * gib, "more nodes would not help"},
	} {
		c := &balancedCluster{Member: cmdtest.Member{Cluster: "c"}, spare: tc.spare,
			disk: &adminv1.DiskUsage{SpaceLevel: tc.level, FreeBytes: proto.Uint64(gib), LowBytes: 4 * gib, StateBytes: tc.data}}
		c.address = cmdtest.ServeAdmin(t, c)
		code, out := kvctl.RunAgainst(t, c.address, "cluster", "plan")
		if code != exit.OK || !strings.Contains(out, tc.want) || !strings.Contains(out, "nothing has to move") || strings.Contains(out, "short of") != (tc.want != "") {
			t.Errorf("%+v: exit code %d: %s", tc, code, out)
		}
	}
}

func TestThePlanListsTheCopysets(t *testing.T) {
	c := &balancedCluster{Member: cmdtest.Member{Cluster: "c"}, sets: []*adminv1.Copyset{{Nodes: []string{"n1", "n2"}, Shards: []uint64{2, 3}}}}
	c.address = cmdtest.ServeAdmin(t, c)
	for command, want := range map[string]string{
		"cluster plan":                 "copyset n1, n2: shards [2 3]",
		"cluster plan --watch -o json": `"copysets":[{"nodes":["n1","n2"],"shards":[2,3]}]`,
	} {
		if code, out := kvctl.RunAgainst(t, c.address, strings.Fields(command)...); code != exit.OK || !strings.Contains(out, want) {
			t.Errorf("%s: exit code %d: %s", command, code, out)
		}
	}
}

// repairingCluster moves a replica away from n3.
type repairingCluster struct {
	balancedCluster
	adminv1.UnimplementedSettingsServer
	reason string
	dead   bool // n3
	rate   *adminv1.NodeSetting
}

func (c *repairingCluster) ClusterStatus(ctx context.Context, req *adminv1.ClusterStatusRequest) (*adminv1.ClusterStatusResponse, error) {
	status, err := c.balancedCluster.ClusterStatus(ctx, req)
	status.Nodes[2].Reachable = !c.dead
	return status, err
}

func (c *repairingCluster) PlacementPlan(context.Context, *adminv1.PlacementPlanRequest) (*adminv1.PlacementPlanResponse, error) {
	step := &adminv1.PlacementStep{Shard: 2, FromNode: "n3", ToNode: "n4", Reason: c.reason}
	return &adminv1.PlacementPlanResponse{Moving: []*adminv1.PlacementStep{step}}, nil
}

func (c *repairingCluster) ListSettings(context.Context, *adminv1.ListSettingsRequest) (*adminv1.ListSettingsResponse, error) {
	return &adminv1.ListSettingsResponse{Settings: []*adminv1.Setting{{Nodes: []*adminv1.NodeSetting{c.rate}}}}, nil
}

func TestThePlanSaysThatASetRateLimitsRepairs(t *testing.T) {
	for _, tc := range []struct {
		reason        string
		dead          bool
		value, source string
		want          bool
	}{
		{"leave", true, "1MiB", "cluster", true},
		{"missing", false, "64MiB", "flag", true},
		{"leave", true, "64MiB", "default", false},
		{"leave", true, "0", "flag", false},
		{"leave", true, "auto", "file", false},
		{"leave", false, "1MiB", "cluster", false}, // a drain
	} {
		c := &repairingCluster{reason: tc.reason, dead: tc.dead, rate: &adminv1.NodeSetting{NodeName: "n1", Value: tc.value, Source: tc.source}}
		c.Cluster = "c"
		c.address = cmdtest.ServeAdmin(t, c)
		code, out := kvctl.RunAgainst(t, c.address, "cluster", "plan")
		if code != exit.OK || strings.Contains(out, "snapshot-rate is set") != tc.want {
			t.Errorf("%+v: exit code %d: %s", tc, code, out)
		}
	}
}

func TestTheManualShowsThePlanOfADrain(t *testing.T) {
	c := &repairingCluster{reason: "leave", rate: &adminv1.NodeSetting{}}
	c.Cluster = "c"
	c.address = cmdtest.ServeAdmin(t, c)
	_, out := kvctl.RunAgainst(t, c.address, "cluster", "plan")
	if err := manual.Check("nodes-plan", out); err != nil {
		t.Error(err)
	}
}
