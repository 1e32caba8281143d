// Package rangecheck finds out whether key ranges are unchanged or empty in all their shards, and has
// all nodes hold ranges that are too busy for that. docs/design/snapshots.md has the design, and tests/gate/txnmodel checks it.
//
//   - RG1: a range passes only if, for each of its slots, a current replica has no lock of another writer
//     and a complete history without a change.
//
// Callers validate and authorize the ranges. Every method waits for the goroutines that it starts.
package rangecheck
