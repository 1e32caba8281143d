// Package restore writes a backup into a cluster.
//
// [Run] is kvctl backup restore. A full restore needs an empty cluster, and keeps it closed until keys,
// settings and users are complete, so that it can be resumed or abandoned. It always runs as the steps of
// package sharedrestore, by default with one part. [NewCluster] and [LostShard] take the same steps for a
// cluster that is formed from a backup and for a recreated shard. A restore into a live cluster writes the
// selected keys as any client would.
//
// # Invariants
//
//   - BK6: a restore into a live cluster overwrites no complete key without --overwrite. It starts only
//     with an empty destination, unless that flag or --if-absent is given.
//   - BK12: a restore takes the newest users and roles of its location, whichever time it restores.
//   - SD4: until the restore is complete, no shard is recreated and kvctl refuses to abandon it.
//   - SD5: the restore is complete only when all shards are fully replicated.
package restore
