// Package scrub compares the replicas of every shard periodically, in the background.
//
// The leader of the system shard runs it, and records the latest result for each shard there. The
// schedule follows from those records, so it survives restarts and failovers.
//
// A node reads one replica at a time, at a limited rate. Shards that have no node in common are
// compared concurrently, so a larger cluster verifies more data per day.
//
// A mismatch is reported and never repaired automatically: the majority is not always right, and
// the replica that differs may hold the only copy of a write.
package scrub
