// Package health diagnoses a cluster from its status.
//
// [Diagnose] turns the response of the ClusterStatus RPC into a [Report], which lists the nodes,
// the shards and the problems found. It is a pure function: it does no I/O and reads no clock.
// kvctl calls it locally, so it must accept responses from nodes of the last release, in which newer fields
// are unset.
//
// To add a problem, declare its [Code], return it from a check that findProblems calls, and
// describe it in docs/troubleshooting.md.
//
// # Invariants
//
//   - MT3: a node is reported as safe to stop only if it leads nothing, has no learner, and each of its
//     shards has a quorum of current voters on other nodes that are not cordoned.
package health
