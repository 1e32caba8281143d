// Package turns lets optimistic transactions that would conflict take turns, within a node or across nodes.
// It serves the holds of ranges (docs/design/snapshots.md) and the advisory locks of Redis commands (docs/design/scripts.md).
//
// One node keeps the [Queue], in its memory. Another node takes a turn there with a streaming call, whose
// two ends are [AwaitRemote] and [Queue.Serve]:
//
//  1. The caller sends its request, and waits.
//  2. The keeper responds once, when the turns of all earlier rivals have ended.
//  3. The turn ends when either side ends the call.
//
// Turns only affect speed. After a failure or a timeout, or while nodes disagree about the keeper, rivals
// may have their turns at the same time, and then conflict.
//
// The package starts no goroutines except for timers. The mutex of a Queue is a leaf.
package turns
