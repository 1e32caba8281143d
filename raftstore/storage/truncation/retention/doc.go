// Package retention decides how much of a shard's Raft log its members still need (docs/design/replication.md).
//
// The leader works out the lowest index that any member lacks and announces it in its heartbeats.
// Every replica then retains its log from that index, so a member that returns after an outage
// catches up from the log of whichever replica leads by then.
//
// The result only delays truncation. If it is too low, disk space is used for longer, and if it is
// too high, a member receives a snapshot. The package has no goroutines and does no I/O.
package retention
