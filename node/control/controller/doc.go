// Package controller is the control plane of a cluster. It moves, splits, merges and recovers shards,
// rebalances replicas and leaders, and cordons, drains and removes nodes.
//
// Every node has a [Controller], but only the one on the leader of the system shard acts. It reaches
// the cluster through three seams, so it can be tested without a node: a [catalog.Catalog] for the
// system shard, [Shards] for operations on replicas, and an [Observer] for the state of the cluster.
// Package placement decides which replicas should move, and this package carries the moves out.
//
// # Surviving a failover
//
// There is no queue of operations. Each step of a move or a split is derived from the record that the
// shard's leader has, so a retry or the next controller resumes where the last attempt stopped. Only
// a merge, a quorum recovery and the target of a reshard are written to the catalog before they
// start. Everything that a controller keeps in memory is an estimate or a timer, which its successor
// starts again. The mark on a slow node is the exception: all nodes hold it, and each pass reads it
// from their statuses.
//
// # Locking
//
// An operation holds the locks of the shards that it changes, so operations on different shards run
// concurrently. The control loop starts its operations in the background and never waits for them.
// Exported methods take their locks themselves. The placement lock, which [Controller.Lock] offers to
// other procedures, excludes all operations. It interrupts them instead of waiting, which is as safe
// as a failover, and they resume afterwards. Whoever takes a lock first settles an abandoned merge.
// [Controller.Recover] is the exception: it must work while the system shard has no leader.
package controller
