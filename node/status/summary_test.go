package status

import (
	"fmt"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/node/membership"
	"github.com/ringfort/ringfort/node/nodetest/fixture"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// healthyAnswers returns what the nodes of a map say about themselves while all is well.
func healthyAnswers(m *shardmap.Map) (answers []peers.Status) {
	byNode := make(map[shardmap.NodeID]*adminv1.NodeStatusResponse)
	for _, node := range m.Nodes() {
		byNode[node.ID] = &adminv1.NodeStatusResponse{
			Node: wire.NodeToProto(node), ClusterId: m.ClusterID(), MapEpoch: m.Epoch(), Phase: membership.PhaseServing, OmittedLinks: uint32(len(m.Nodes()) - 1),
		}
		answers = append(answers, peers.Status{NodeStatusResponse: byNode[node.ID]})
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
			m := fixture.LargeMap(b, "large", nodes)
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
	m := fixture.LargeMap(t, "large", 30)
	status := &adminv1.NodeStatusResponse{Members: make([]*adminv1.GossipMember, 30)}
	for i, node := range m.Nodes()[1:] {
		status.Links = append(status.Links, &adminv1.PeerLink{NodeId: string(node.ID), Up: i > 0})
	}
	abridge(status)
	s := summarise(m, m.Nodes()[0], true, true, peers.Status{NodeStatusResponse: status})
	if len(status.GetMembers()) != 0 || len(status.GetLinks()) != 1 || s.GetLinksUp() != 28 || len(s.GetLinksDown()) != 1 {
		t.Errorf("the brief status is %v, and its summary %v", status, s)
	}
}
