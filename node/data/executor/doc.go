// Package executor runs the requests of the HTTP and Redis ports anywhere in the cluster. The ports
// only translate; authentication, permissions, the audit log, limits and metrics are those of gRPC.
//
// A port calls [Executor.Authenticate] and passes the returned context to every other method. Errors
// are of package kverr.
//
// [Executor.Do] serves operations through package kvserver, on this node or one hop away. Scans, watches
// and snapshots span shards, so they use the client library, which connects to the other nodes as a node.
//
// Do and Permits take stored keys (see package database). Scans, watches, snapshots, range deletes and
// DoOne take the keys of the database in their context.
//
// # Invariants
//
//   - X1 Every operation is authorized on this node, as its caller, before it goes anywhere. A scan or
//     a watch is authorized again for everything that it delivers.
//   - X2 The operations of one call that share a slot take effect in order. So do those of one shard,
//     unless it splits during the call.
//   - X3 A write is applied at most once: all attempts carry the same request id.
//   - X4 An error of any kind but OutcomeUnknown means that no attempt was applied or will be.
//   - X5 A pop that may have been applied is retried for popTimeout, and its request id stays valid that long.
//   - X6 No attempt at a pop starts for a caller that is known to have gone. Its other writes continue.
//   - X7 The wait for a renewed reservation does not count toward Timeout.
//   - X8 A transaction gets time for its size, and a large one in doubt is retried for largeWriteTimeout.
//
// # Goroutines and locks
//
// Do waits for the goroutines that it starts. Close ends those of the client library. Locks are leaves.
package executor
