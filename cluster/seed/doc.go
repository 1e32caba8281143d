// Package seed sends the strings of a backup to the shards of a cluster that was formed for it
// (docs/design/restores.md). Collections and recorded changes follow in an ordinary restore.
//
// It keeps no state, because each node tells where its shard continues. [Job.Run] has one goroutine
// for each stream, and waits for them.
package seed
