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
// a merge, a quorum recovery, the source of a move, the target of a reshard and the copysets are
// written to the catalog beforehand. Everything that a controller keeps in memory is an estimate or a
// timer, which its successor starts again. The mark on a slow node is the exception: all nodes hold it,
// and each pass reads it from their statuses.
//
// # Locking
//
// An operation holds the locks of the shards that it changes, so operations on different shards run
// concurrently. The control loop starts its operations in the background and never waits for them.
// Exported methods take their locks themselves. The placement lock, which [Controller.Lock] offers to
// other procedures, excludes all operations. It interrupts them instead of waiting, which is as safe
// as a failover, and they resume afterwards. Whoever takes a lock first settles an abandoned merge.
// [Controller.Recover] is the exception: it must work while the system shard has no leader.
//
// # Invariants
//
//   - PM7: a shard has one operation at a time. The placement lock excludes all of them by interrupting
//     them, so it never waits for a transfer.
//   - LC3: uneven load causes no split for balance if the shards could be divided evenly by size.
//   - LC4: a load that comes and goes soon stops changing the layout, because each repeated split for load
//     lasts longer.
//   - MT1: a cordoned node gives its leaderships to voters that would serve as well, and only to those. It
//     still votes and can be elected.
//   - MT2: a cordoned node receives no replicas and is not declared dead. Only the controller expires a
//     cordon, by the system shard's time.
//   - LH7: once a node that most of its peers cannot reach leads nothing (LH6), its replicas are replaced
//     like those of a dead node, whatever gossip says.
//   - SL4: a node that is marked as slow gives up its leaderships as a cordoned one does (MT1), but never to
//     a cordoned node.
//   - HF6: a move of a healthy shard removes the old voter only when no other replica needs history from
//     it, or when the fetch has stalled.
package controller
