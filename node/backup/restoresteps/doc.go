// Package restoresteps hands the steps of a restore to the processes that carry it out (docs/design/restores.md).
//
// The leader of the system shard keeps one record, which belongs to one version of the restore mark. A step
// is either a part of the mark's slots or the last step, which follows all parts. Package
// cluster/sharedrestore is the other end.
//
// A full restore goes through these states:
//
//  1. Marked. Nodes that have the new map refuse clients.
//  2. Checked. All shards are closed, and were empty afterward. If they were not, the mark is removed.
//  3. Running. Each claim of a step raises its fence, which the holder installs in the shards of its part.
//  4. Complete or abandoned. The mark is removed, and each shard opens when its leader sees that.
//
// A recreated shard, a cluster that is formed from a backup and a promoted standby have their mark before
// any client is served, and so begin in state 3.
//
// Invariants:
//
//   - BK8: all processes follow one plan. A new plan has a new version of the mark, and so excludes them.
//     They read the same backup and segments, with the same time and options.
//   - BK9: once a step is claimed again or the restore has ended, its earlier holder can write nothing.
//     This covers keys, users and settings, whatever the clocks say.
//   - BK10: the restore is complete only when every step is done. The settings and users follow all parts,
//     and no process succeeds earlier.
//   - BK11: the slots of a mark serve no client, and have no write that was acknowledged before it.
package restoresteps
