// Package gaps lets scans and reads of collections seek across deleted records (docs/design/collections.md and docs/design/storage.md).
//
// Pebble steps over tombstones and old versions one by one until a compaction drops them. When a read has
// passed many, this package remembers the span as a gap, which has no live key. Later reads skip it. Setting a
// key splits its gap, and deleting that key joins the halves again. Gaps exist only in the memory of one
// node, and may be forgotten at any time.
//
// A database has one [Cache], and each batch or read has a [View] of it. A scan reads through a [Cursor].
//
// # Invariants
//
//   - GP1 A gap never hides a live record, so it changes no result. Before Pebble shows a commit, that
//     cuts its keys out of the cache and appends them to a journal. A view takes its gaps before its
//     iterator is opened, and cuts out the keys that were announced meanwhile. Before it publishes a gap,
//     it cuts out the keys of all commits that had not finished when it began. If the journal no longer
//     has those, it gives up the gaps instead.
//
// That requires every write of a key to go through [View.Commit] or [Cache.Bypass], and a batch to be
// the only writer of the keys that it reads. Deletions need not be reported.
//
// The package starts no goroutines. A View and its cursors are for one goroutine at a time.
package gaps
