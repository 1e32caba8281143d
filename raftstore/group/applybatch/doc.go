// Package applybatch lets a busy follower apply many committed entries in one batch (docs/design/replication.md).
//
// Raft hands a follower about one entry per append. While nobody reads from the replica, its apply loop
// pauses between batches, and then reads from the log what Raft has queued for it meanwhile. Everything
// still happens on Raft's apply goroutine, so entries and snapshots keep their order.
//
// # Invariants
//
//   - AB1: a batch has only entries that Raft has released for applying, in order and each once.
//   - AB2: nothing pauses on a leader, and a pause ends when a read, a watch, an election or a change to the
//     shard itself needs the replica. Otherwise it is bounded in time, entries and bytes.
package applybatch
