// Package truncation keeps the Raft logs of a node short (docs/design/replication.md).
//
// The [Flusher] flushes the state database for all replicas at once, and truncates each log up to
// what is durable. Raft takes no part in that. Pins keep the entries that a lagging member or the
// receiver of a snapshot still needs, for as long as the disk has room (L5).
package truncation
