// Package truncation keeps the Raft logs of a node short (docs/design/replication.md).
//
// The [Flusher] flushes the state database for all replicas at once, and truncates each log up to
// what is durable. Raft takes no part in that. Pins keep the entries that a lagging member or the
// receiver of a snapshot still needs, for as long as the disk has room.
//
// # Invariants
//
//   - L5: the store truncates logs by size in bytes, and only up to what has been flushed. Raft counts
//     entries, but one entry can be megabytes. The entries that a follower needs after a snapshot are kept
//     while it makes progress and the disk has room. The last 64 entries are kept while the logs are within
//     their limit and disk space is not low, except by a manual compaction (MT4). Every replica also keeps
//     the entries that any member lacks, up to the size of the shard and while the disk has room.
package truncation
