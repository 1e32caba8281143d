// Package recording records the changes of a cluster between its backups, for point-in-time recovery and
// for standbys. It creates a backup whenever the changes could not be restored without one.
//
// # Changes
//
// Follow writes what a watch of all keys brings, as segments: each is a pack of messages of type kv.v1.ChangeSet, and an object that
// names it and says from which position up to which it has every change. A position has a version for each slot, as a backup
// has. So what follows what is not decided by a clock, nor by who wrote it: a segment may be applied to whatever has
// everything up to its beginning, and changes that are there already are known by their versions. Where none fits there is a
// gap, and nobody restores anything behind it.
//
// Up to which time the changes are there is known by marks: a position that a second watch begins at, and so has all that was
// acknowledged before it was asked for. While Follow catches up, the oldest version among the slots
// that have not reached the mark decides. A segment's id only says when it was written.
//
// # Goroutines
//
// Follow has one for the watch, one for a mark and one for its auditor, and waits for them.
//
// # Invariants
//
//   - BS8: a time counts as recorded only when every shard's changes have reached it. Pruning keeps the
//     segments that lead there, however late they were written.
//   - BS10: a recording has a gap where the cluster has lost its last changes, and no restore applies those
//     to the backups that follow the gap.
package recording
