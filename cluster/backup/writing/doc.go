// Package writing creates backups, in one process or with each node writing its own part. Package backup
// has their format.
//
// # Tasks
//
// Create coordinates: it takes the cut, divides the work into tasks and writes the manifest. An execution
// carries out one task, in the same process or, with Writers, in the Worker of a node. It asks the
// coordinator about the rate limit, the lease and the packs in packs/ (docs/design/backups.md).
//
// # Goroutines
//
// Create has one for each slot range that it reads at a time, and up to two for each node. A Worker has one
// for each task, which reports to the coordinator. Both wait for theirs.
//
// # Invariants
//
//   - BK1: a manifest is written only if the ranges that were read cover every slot exactly once.
//   - BS12: a backup reuses a pack only after comparing it with its checksum. A schedule may rely on a
//     check for a day.
package writing
