// Package collection implements hashes, lists, sets, sorted sets and streams on an ordered store of
// records. The state machine, reads, MULTI and scripts all run commands through it. docs/design/collections.md has the design.
//
// A collection is a [Head], which is stored as the value of its key, and one record per element. [Open]
// combines the two, and [Collection.Run] runs a [Command]. Changes stay in memory until the caller takes
// them, as records for the store or as a [Patch] for watches and backups. A small hash or set has its
// elements in the head instead (docs/design/collections.md).
//
// Commands have the names, arguments and replies of Redis 7.0, without the key. Each type has one file.
// Commands on several keys are composed from these by package command of the Redis port. An etcd namespace
// is a collection too, whose commands are those of package mvcc.
//
// # Invariants
//
//   - CO1 The reply, the changes and the cost of a command depend only on the collection, the command and
//     the time that the caller passes. They are part of the log format: changing any of them, or a limit
//     in budget.go, needs a new cluster version.
//   - CO2 A command that fails or exceeds its budget changes nothing.
//   - CO3 Applying the patches of a collection in order reproduces it. No patch can make the head and the
//     records disagree.
//   - CO4 A walk from the start of a list, sorted set or stream begins at its first element, so it never
//     meets the tombstones of the elements that a queue has passed on.
//   - CO5 A bug in a command, or an inconsistent collection, fails only the request that meets it.
//   - CG1 An entry that a group has delivered without NOACK is pending for exactly one consumer, until it is
//     acknowledged or a command deletes it from the group.
//   - CG2 Deleting a group or a consumer takes bounded time, and removes its pending entries at once for
//     all commands and pages.
//   - CG3 Reading or claiming for a group returns fewer entries instead of exceeding the budget.
//   - CO6 A range of any size is removed at once. No command sees what is left of it, and a purge deletes
//     nothing else.
//   - CO7 The rank index counts exactly the elements of each segment, also while it is being built. Until
//     then, a command that would hold up its shard fails with [ErrUnindexed] instead.
//
// The package does no I/O of its own and starts no goroutines. A Collection belongs to one goroutine.
package collection
