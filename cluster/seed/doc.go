// Package seed sends the strings of a backup to the shards of a cluster that was formed for it
// (docs/design/restores.md). Collections and recorded changes follow in an ordinary restore.
//
// It keeps no state, because each node tells where its shard continues. [Job.Run] has one goroutine
// for each stream, and waits for them.
//
// # Invariants
//
//   - SD1: a seeded shard serves all of its backup's strings, or does not exist.
//   - SD2: a resumed seed has the same contents as an uninterrupted one.
package seed
