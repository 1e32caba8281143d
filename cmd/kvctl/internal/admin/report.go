package admin

import (
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
)

// Diagnose evaluates one node's view of the cluster.
func Diagnose(answer *adminv1.ClusterStatusResponse) *health.Report {
	return health.Diagnose(answer, time.Now())
}

// NodeName returns the name of a node.
func NodeName(n health.Node) string { return n.Name }

// ReplicasOn counts the shards that list a replica on a node, whether or not the node is running.
func ReplicasOn(status *health.Report, node health.Node) (count int) {
	for _, s := range status.Shards {
		if slices.ContainsFunc(s.Replicas, func(r health.Replica) bool { return r.NodeID == node.ID }) {
			count++
		}
	}
	return count
}
