// Package cut takes a node's part of a consistent cut: a snapshot of all shards at one moment, from
// which backups and consistent exports read (docs/design/backups.md).
//
// [Set.Hold] pauses writes to the shards that the node leads and opens a view of each. When all nodes
// have done so, [Set.Confirm] resumes the writes and checks that no view lacks an acknowledged one.
// The views stay open until they are released, go unused or take too much disk space.
package cut
