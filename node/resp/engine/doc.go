// Package engine decides how the data commands of Redis clients run, and when they run again. It knows no sockets.
//
// A [Session] divides a connection's pipeline into turns, whose operations go directly to the executor. Where
// that would take many rounds, it forms a job, which is a series of commands. A single command that needs a view,
// such as a script, is a job too. Jobs of one user that wait in the same queue form a group (ADR 0043).
//
// A group reads its keys, runs all commands in order on one view, and commits the changes as one conditional
// transaction. If there are no changes, it confirms its reads instead. See group.attempt.
//
// Commands that share a view are declined if the group cannot serve them, and their session runs them in smaller
// jobs or one by one. A single command in a group of one runs alone, and gets the error instead.
//
// # Invariants
//
// Package resp states RP1 to RP7. GC3 to GC6 concern only shared views.
//
//   - GC1 The commands that a job answers take effect in order, at one moment during the call.
//   - GC2 A declined command has had no effect, neither on the keys nor on the reply of another command.
//   - GC3 A group has one user, and only commands that their own connections may run. Any other command is
//     refused and audited by itself.
//   - GC4 A group commits only on shards that have just served it a linearizable read, so a shard that had
//     no quorum before cannot put the other commands in doubt.
//   - GC5 Watches see the writes of every command. Two commands of a group write the same string only if each
//     has its own version. Changes to a collection may share one, because their events have no value.
//   - GC6 Commands commit together only if they use the same shards, or are one connection's scripts on a family
//     that spans shards. A command on one key is therefore in no transaction across shards, unless its shard is
//     splitting. The jobs of a group all use the same shards.
//   - GC7 A group or command that waits for a silent shard keeps the rest of its queue waiting for about
//     groupTimeout, and not at all once that shard is known to be silent.
//   - GC8 A commit that removes elements serves one connection, because it can be retried for minutes (X5).
//     Only moves, such as LMOVE, share a commit with each other: each would wait as long alone, and none can lose
//     an element.
//
// # Goroutines and locks
//
// The goroutine of a group's first job runs the group while the others wait. Locks are leaves.
package engine
