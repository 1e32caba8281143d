// Package cuts takes a snapshot of all shards at one moment, for a backup or an export. The API calls
// such a snapshot a cut.
//
// The [Coordinator] runs on the node that was asked. It pauses the commits of cross-shard
// transactions, has every leader pause its writes, and then confirms that all of them still lead. The
// [Participant] on each node carries out those steps. docs/design/backups.md explains why the result is consistent.
//
// The coordinator also serves the pages of the local shards, and records that a restore is under way,
// during which it takes no snapshot. [RestoreService] stores the checkpoint of that restore, and tells
// restores and imports how busy clients keep the nodes.
package cuts
