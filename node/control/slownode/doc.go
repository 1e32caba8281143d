// Package slownode decides which node is too slow to lead shards (docs/design/failures.md).
//
// Each node measures its own [Pace] with a [Meter], and reports it in its status. The controller's
// [Policy] turns the reports and the previous [Mark] into the next one, which every node keeps on its
// [Board]. A mark is only a hint: it affects who leads, but never what is committed or read.
//
//   - SL1 A node is marked only if it answers, stays much slower than every node with which it shares
//     a shard, and is not busy with its own load.
//   - SL2 At most one node is marked, and the mark does not follow load from node to node.
//   - SL3 A mark outlives its controller. It ends when the node has kept up for a time that doubles
//     with each relapse, or when nobody renews it.
//
// The package has no goroutines, does no I/O and reads no clock.
package slownode
