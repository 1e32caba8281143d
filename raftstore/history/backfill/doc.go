// Package backfill fills the gaps in a node's history files from the other voters of each shard, and
// serves their requests. docs/design/watches.md has the design and the rules HF4 and HF5.
//
// A replica works backward from its present, one file at a time, so every transfer lengthens the
// history that watches can use. The gaps are derived from the files, and nothing else is stored.
//
// # Goroutines and locks
//
// [Filler.Run] starts each transfer on a goroutine of its own, and waits for them before it returns. A
// replica and a peer each have at most one transfer, so a slow one leaves room for the others. The
// Filler's mutex is never held during I/O.
//
// # Invariants
//
//   - HF4: a replica sends history only while it serves, only to a member, and only if that history is
//     contiguous with its present.
package backfill
