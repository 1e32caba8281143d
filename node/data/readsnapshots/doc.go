// Package readsnapshots names, bounds and expires the snapshots that a node keeps for readers (docs/design/snapshots.md).
//
//   - RG6: a kept snapshot shows exactly the versions of the scan that has opened it, and only the keys
//     that it was kept for. It ends before a purge reports success.
//   - RG10: a snapshot that is being read has no maximum age, and a graceful stop waits for it.
//
// At a limit, the least useful snapshot gives way. That is never one with an open view, nor an unfinished
// one of another user who has no more than an equal share.
//
// Callers authorize each read. The package starts no goroutines except for timers, and its mutex is a leaf.
package readsnapshots
