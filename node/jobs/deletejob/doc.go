// Package deletejob runs range deletes as jobs of the cluster (docs/design/restores.md).
//
// A job is a record in the system shard: a key range, a user, and the slots that remain, with the version
// that each had at the start. On any node, the [Service] authorizes a call and passes it to the
// [Coordinator] on the leader of the system shard. That asks the [Worker] on the leader of each data shard
// for one short step after another. Workers keep nothing about a job, and any step may be repeated, so
// failovers, splits and merges only cause retries.
//
// # Invariants
//
//   - DJ1 Unless it is told to, a job deletes no key whose data was written after the start. It counts those.
//   - DJ2 The position of a job passes a key only when its delete has been decided.
//   - DJ3 A job that has ended never runs again, and starting a known ID changes nothing.
//   - DJ4 A job fails when its user may no longer read and write the range, or a shard was repaired.
//
// # Goroutines and locks
//
// [Coordinator.Run] owns a goroutine for each running job, which owns one for each part. Locks are leaves.
package deletejob
