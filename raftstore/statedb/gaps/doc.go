// Package gaps lets reads of collections seek across deleted records (ADR 0066).
//
// Pebble steps over tombstones and old versions one by one until a compaction drops them. When a read has
// passed many, this package remembers the span as a gap, which has no live key. Later reads skip it. Setting a
// key splits its gap, and deleting that key joins the halves again. Gaps exist only in the memory of one
// node, and may be forgotten at any time.
//
// A database has one [Cache], and each batch or read has a [View] of it.
//
// # Invariants
//
//   - GP1 A gap never hides a live record, so it changes no result. A commit announces its keys before
//     Pebble shows them. A view cuts the keys of all commits that had not finished when it began out of
//     the gaps that it uses, and out of those that it publishes.
//
// That requires every write of such a key to go through [View.Commit] or [Cache.Bypass], and a batch to be
// the only writer of the keys that it reads. Deletions need not be reported.
//
// The package starts no goroutines. A View belongs to one goroutine.
package gaps
