// Package restores writes a backup and the changes after it into a cluster, and feeds a standby with the
// changes that follow.
//
// # Transactions
//
// Each shard applies its part of a cross-slot transaction under a version of its own, so a time, or the end of
// the recorded changes, can fall between two parts. The change sets name their transaction and the number of
// slots that it wrote. Before it writes anything, a restore lowers the version limit of each slot until every
// transaction is either wholly within the limits or wholly beyond them (wholeTxns).
//
// # Restores
//
// A restore has as many rounds as its index of the changes needs. In each, one stream per target shard reads
// the backup, and a writer sends its values in batches. Progress is counted in blocks of slots, which enter
// the Checkpoint when their last write is acknowledged (docs/design/restores.md). Processes that share a restore each select
// some slots of the Past that one Pin names (docs/design/restores.md).
//
// # Standby clusters
//
// A Tail follows the recording from a backup on. Each Advance ends at limits that a restore of the latest
// time would have chosen, so nothing ever has to be undone (package node/backup/standby).
//
// # Goroutines
//
// Restore has one for each stream and each write under way, and waits for them.
//
// # Invariants
//
//   - BK3: a collection is copied from one snapshot. While a restore or import has written only a part of
//     it, it refuses every command on its elements. A restore selects it by its name at the restored time.
//   - BK7: a resumed restore skips a key only if the cluster has it with the version that the restore
//     wrote, or with the same value and TTL.
package restores
