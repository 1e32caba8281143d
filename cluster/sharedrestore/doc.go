// Package sharedrestore is one of the processes that carry out a restore, or the only one (docs/design/restores.md).
//
// A [Participant] claims steps from the leader of the system shard until the restore is complete. It renews
// the lease of a step on a second goroutine while it works. Package node/backup/restoresteps is the other end, and
// has the invariants.
package sharedrestore
