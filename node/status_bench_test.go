package node

import (
	"fmt"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/shardmap"
)

// LargeMap returns the map of a cluster with four data shards per node.
func LargeMap(tb testing.TB, cluster string, nodes int) *shardmap.Map {
	spec := shardmap.MapSpec{Epoch: 1 << 20, ClusterID: cluster, ReplicationFactor: 3, Level: shardmap.NewestLevel}
	for i := range nodes {
		name := fmt.Sprint("large", i)
		spec.Nodes = append(spec.Nodes, shardmap.Node{ID: shardmap.NodeID(fmt.Sprintf("%040x", i+1)), Name: name, Address: name + ".test:7401"})
	}
	for i, shards := 0, 4*nodes; i <= shards; i++ {
		rec := shardmap.Record{Shard: shardmap.SystemShard + shardmap.ShardID(i), Arc: shardmap.SystemArc, ArcEpoch: 1, MemberEpoch: 1}
		if i > 0 {
			rec.Arc = shardmap.Arc{From: shardmap.Slot((i - 1) * shardmap.Slots / shards), To: shardmap.Slot(i * shardmap.Slots / shards)}
		}
		for r := range 3 {
			rec.Replicas = append(rec.Replicas, shardmap.Replica{ID: shardmap.ReplicaID(3*i + r + 1), Node: spec.Nodes[(i+7*r)%nodes].ID, Role: shardmap.Voter})
		}
		spec.Records = append(spec.Records, rec)
	}
	m, err := shardmap.NewMap(spec)
	if err != nil {
		tb.Fatal(err)
	}
	return m
}

// healthyAnswers returns what the nodes of a map say about themselves while all is well.
func healthyAnswers(m *shardmap.Map) (answers []nodeAnswer) {
	byNode := make(map[shardmap.NodeID]*adminv1.NodeStatusResponse)
	for _, node := range m.Nodes() {
		byNode[node.ID] = &adminv1.NodeStatusResponse{
			Node: wire.NodeToProto(node), ClusterId: m.ClusterID(), MapEpoch: m.Epoch(), Phase: phaseServing, OmittedLinks: uint32(len(m.Nodes()) - 1),
		}
		answers = append(answers, nodeAnswer{NodeStatusResponse: byNode[node.ID]})
	}
	for _, rec := range m.Records() {
		for i, r := range rec.Replicas {
			status := &adminv1.ReplicaStatus{Shard: uint64(rec.Shard), Replica: uint64(r.ID), NodeId: string(r.Node), State: "follower",
				LeaderNode: string(rec.Replicas[0].Node), ArcEpoch: 1, MemberEpoch: 1}
			if i == 0 {
				status.State, status.Ready = "leader", true
			}
			byNode[r.Node].Replicas = append(byNode[r.Node].Replicas, status)
		}
	}
	return answers
}

// BenchmarkClusterStatus measures combining the answers of all nodes and diagnosing the result.
func BenchmarkClusterStatus(b *testing.B) {
	for _, nodes := range []int{30, 300} {
		b.Run(fmt.Sprintf("nodes=%d", nodes), func(b *testing.B) {
			m := LargeMap(b, "large", nodes)
			answers := healthyAnswers(m)
			for b.Loop() {
				if report := health.Diagnose(combineAnswers(m, m.Nodes(), nil, answers, nil), time.Now()); !report.Healthy {
					b.Fatal(report.Summary())
				}
			}
		})
	}
}

func TestABriefStatusDoesNotGrowWithTheCluster(t *testing.T) {
	m := LargeMap(t, "large", 30)
	status := &adminv1.NodeStatusResponse{Members: make([]*adminv1.GossipMember, 30)}
	for i, node := range m.Nodes()[1:] {
		status.Links = append(status.Links, &adminv1.PeerLink{NodeId: string(node.ID), Up: i > 0})
	}
	abridge(status)
	s := summarise(m, m.Nodes()[0], true, true, nodeAnswer{NodeStatusResponse: status})
	if len(status.GetMembers()) != 0 || len(status.GetLinks()) != 1 || s.GetLinksUp() != 28 || len(s.GetLinksDown()) != 1 {
		t.Errorf("the brief status is %v, and its summary %v", status, s)
	}
}
