// Package compaction reclaims the disk space of deleted and overwritten data when an operator asks
// for it (MT4). It never fills the disk, and keeps the log entries that another replica still needs.
//
// # Invariants
//
//   - MT4: a manual compaction covers every delete that was acknowledged before it, or warns. It truncates
//     no entry that a member needs, and stops before it fills the disk.
package compaction
