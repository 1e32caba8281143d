// Package keyindex keeps a node's keys in key order, so that a scan need not merge the slots.
//
// The index is local, derived state in the state database, above all slots. An entry names only a
// key, whose slot is computed, so splits and merges do not touch it. It is not part of snapshots,
// backups or the hashes that replicas compare, and the system shard is not indexed.
//
// # Invariants
//
// IX1: in every state that an iterator or a crash can see, each data key of a covered slot has an
// entry. There may be extra entries, so a reader looks up the data key of each entry.
//
// IX2: a damaged index is discarded and built again. It never causes a replica to be quarantined.
//
// The database has no write-ahead log, so a crash leaves a prefix of its batches, together with
// every ingest and excise that had finished. Four rules keep IX1 under that condition:
//
//   - A [Batch] writes and deletes an entry together with its data key. The range deletion of a
//     flush leaves the entries, and makes its slots stale afterward.
//   - [Index.Replace] makes a slot durably uncovered before it gains data in any other way.
//   - The builder covers a slot after it has committed the slot's entries, and only if no Replace
//     has touched the slot since it began to read.
//   - The sweep deletes entries only in stale slots, which nobody covers before it has finished.
//
// A put of a key that exists changes neither side of IX1, so a batch may leave its entry out. To
// know that without a read, the index keeps recently written keys in memory. It forgets a key
// whenever the key may cease to exist: at a delete, at a Replace or Remove, and when a batch is
// closed without a commit. A crash forgets them all.
//
// # The life of a slot
//
//	            build, or CoverEmpty
//	uncovered ───────────────────────▶ covered
//	    ▲                                 │
//	    └──────────── stale ◀─────────────┘
//	        sweep           Replace, Remove, a flush
//
// # Goroutines and locks
//
// [Index.Run] builds, sweeps and rebuilds, one job at a time. Readers take no lock, and batches only
// that of one stripe of known keys, under which nothing blocks.
// Changes of the record take turns, and a turn may include a flush and an ingest or excise.
package keyindex
