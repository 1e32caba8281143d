// Package readsnapshots names, bounds and expires the snapshots that a node keeps for readers (ADR 0104).
//
//   - RG6: a kept snapshot shows exactly the versions of the scan that has opened it, and only the keys
//     that it was kept for. It ends before a purge reports success.
//
// Callers authorize each read. The package starts no goroutines except for timers, and its mutex is a leaf.
package readsnapshots
