// Package resp serves Redis clients. It is an adapter over package executor and decides nothing about
// data or permissions. docs/redis/guide.md describes what clients see.
//
// A connection does not reveal what kind of client it is, so there are two ports. On the plain port a
// node forwards what it does not lead. On the cluster port it answers MOVED.
//
// Package protocol has the wire format, command the data commands, script the Lua sandbox, engine
// the pipelines, commits and retries, and topology the cluster as its clients see it. This package has the
// connection and its state: transactions, authentication, and the commands about the server
// and the whole keyspace.
//
// # Invariants
//
//   - RP1 Replies leave in the order of their requests.
//   - RP2 The commands of a connection that share a slot take effect in order. On the plain port all do,
//     unless the connection has parallel pipelines or their shard splits meanwhile (X2).
//   - RP3 MOVED and TRYAGAIN, which clients retry, mean that the command had no effect.
//   - RP4 Scripts and transactions run on a private view, outside the apply loop. They take effect
//     through one conditional transaction, or not at all.
//   - RP5 A command that names its keys reads and writes all of them at one moment, or is refused.
//   - RP6 After a refused SELECT, a connection uses no keys until RESET or a SELECT that succeeds,
//     and a script writes nothing.
//   - RP7 A transaction or script that only reads writes no log entry, unless its keys keep changing in
//     several slots, or in more reads than a batch holds.
//   - RP8 KEYS and DBSIZE show one moment. In a transaction or script they and SCAN show the moment of
//     its other commands.
//
// # Goroutines and locks
//
// Each port has a goroutine that accepts, and each connection has one that serves it. While a client
// does not read its replies or a command is slow, a second one reads ahead. Shutdown waits for all. A
// connection waits for the goroutines that run its jobs. Locks are leaves.
package resp
