// Package verify compares the replicas of shards with each other while they are
// written to.
//
// For each shard it has every replica's node wait for an entry with a fresh id,
// has the leader write that entry, and collects the hashes that the replicas took
// of their states right after it. They are equal on sound replicas, since what an
// entry does follows from the entries alone.
//
// It does so for one slot range at a time, so that no
// replica keeps a view for long (docs/design/backups.md). A [Pass] chains the ranges of a shard.
//
// It does not say which replica is right, only which are alike, and not which
// keys differ. It changes no data.
//
// An attempt fails without saying anything about the replicas when the leader
// changes, or a replica is too far behind, or gets its state by snapshot instead
// of by that entry. That range is tried again, with more time, until the
// caller's time is over; a node that cannot be reached is not asked again, unless
// its replica has moved to another.
//
// # Goroutines
//
// One per shard that is being compared, within the limit of [Queues], and one per replica and
// attempt. Whoever starts one waits for it.
//
// # Invariants
//
//   - VR1: a shard is reported as equal only after its metadata and each of its slots have been compared on
//     each of its replicas.
package verify
