// Package scrub compares the replicas of every shard periodically, in the background.
//
// The leader of the system shard runs it, and records there the latest result for each shard and
// how far its current pass has come. The schedule follows from those records, so it survives
// restarts and failovers.
//
// Each round compares one slot range of as many shards as the nodes have room for, so a larger
// cluster verifies more data per day. A node reads one range at a time, at a limited rate.
//
// A mismatch is reported and never repaired automatically: the majority is not always right, and
// the replica that differs may hold the only copy of a write.
package scrub
