// Package serving decides whether a node is of any use to the clients that it gets (docs/design/failures.md).
//
// A [Monitor] combines the health of the node's links with what is known about the leaders. Its finding
// lets a node that is cut off refuse requests quickly. A [Verdict] adds the node's readiness and the role of
// its cluster, for the HTTP probes, gRPC's health service and Sentinel.
//
// # Invariants
//
//   - LH4 A node that reaches the leader of no data shard does not count as serving. A node that leads one
//     always does, and neither an election nor dead nodes alone take a node out of a load balancer. A node
//     that does not serve fails the probes with ?serving.
//   - LH5 Requests are refused early only after the node has been without a leader for longer than
//     they would have waited, and only while it is connected to no quorum that could elect one.
//
// The package has no goroutines and no locks, and reads no clock.
package serving
