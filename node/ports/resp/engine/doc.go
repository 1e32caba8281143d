// Package engine decides how the data commands of Redis clients run, and when they run again. It knows no sockets.
//
// A [Session] divides a connection's pipeline into turns, whose operations go directly to the executor. Where
// that would take many rounds, it forms a job, which is a series of commands. A single command that needs a view,
// such as a script, is a job too. Jobs of one user that wait in the same queue form a group (docs/design/ports.md).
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
//     no quorum before cannot put the other commands in doubt. Only a hot group within one shard that this
//     node leads is exempt, since all its commands depend on that shard alike.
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
//   - GC9 Plain commands cannot starve a view, however long it runs, if it can reserve the keys that they change.
//   - GC10 A burst of commands on one key commits at about the rate that they have one after another.
//
// Views read replicas without a quorum (docs/design/scripts.md):
//
//   - LR1 No reply but TRYAGAIN rests on such a read until a commit or a linearizable read has confirmed it.
//   - LR2 A view has its time from a leader.
//   - LR3 A replica that is behind, or shows an expired or locked key, causes neither a wrong reply nor endless retries.
//   - LR4 A run that has seen a guess is discarded.
//   - LR5 The time that reads take fails a command only at timelimit.Total.
//
// # Goroutines and locks
//
// The goroutine of a group's first job runs the group while the others wait. A second one renews a long
// reservation. Locks are leaves.
package engine
