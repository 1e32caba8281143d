// Package keeper decides which of its change history a node keeps. It gives the history files their
// limits, expires changes by shard time (HF9), applies purges (HF10), deletes the files of removed
// replicas (HF5) and has gaps fetched from other members. Without history files, it saves the change
// buffers across a restart.
//
// # Invariants
//
//   - HF5: the files that overlap a quarantined replica are deleted before it is retired, and no transfer
//     adds one afterwards. A later replica of these slots would otherwise serve them.
//   - HF9: no change is replayed past the age that history-keep allows. Shard time decides its age, and no
//     single wall clock does.
//   - HF10: a node that has a purge in its map sends no change that it covers. A purge is complete only
//     when every node has deleted those changes and flushed a later state.
package keeper
