// Package stepstream carries the steps of cross-shard transactions between nodes.
//
// A node has one gRPC stream to each peer that it sends steps to. Each message holds all the steps or
// responses that are waiting, and nothing is delayed to fill it. Steps are numbered and answered in any
// order, so one that waits for a lock does not delay the others.
//
// A second Client carries the batches that the HTTP and Redis ports forward, for which a unary call each
// would cost more than serving them. What follows applies to them as well.
//
// # Invariants
//
//   - A step is sent at most once. The error kind Unavailable means that it never left this node, and
//     OutcomeUnknown that it may have been applied. Package txn relies on that difference (TX2).
//   - A step whose caller has given up is not sent later.
//   - Every queued step has a waiting caller, and a server stops receiving while its responses are not
//     being read. This bounds the queues at both ends.
//
// # Goroutines and locks
//
// A stream has a sender and a receiver at each end, and each step has a goroutine on the server.
// [Client.Close] and [Serve] wait for them. A link's mutex is taken before its outbox's.
package stepstream
