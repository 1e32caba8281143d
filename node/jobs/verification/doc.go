// Package verification finds out whether the replicas of a shard hold the same data.
//
// [Verifier] hashes a local replica on request. On the leader of the system shard, it also runs the
// periodic comparison of package scrub and records the outcomes. [Results] is the copy of those records
// that the status, the metrics and the controller read.
package verification
