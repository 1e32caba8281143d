// Package kvserver is the server side of the data API (kv.v1.KV): it takes
// frames of operations from clients, hands them to the shards' groups and
// brings the answers back.
//
// It decides nothing about data. Ownership of a slot, request identities and
// versions are decided where an entry is applied; what is checked here can only
// refuse early, and say where to go instead. It does not retry, cache or reorder
// on purpose, and it opens no connection: peers are reached through Peers.
//
// # Duties of the caller
//
//   - The gRPC server must be built with ServerOptions and given to Register, so
//     that a larger frame is refused before it is buffered, and one of too many
//     operations before it is decoded.
//   - Every new map goes to PushMap and every leader that this node learns of,
//     itself included, to PushLeader.
//   - To stop: GoingAway, hand leaderships over, Close, and only then stop the
//     groups.
//
// # Invariants
//
//   - K1 Every operation of a frame gets exactly one answer, whatever is wrong
//     with it; a bad operation never ends a stream. The exceptions end the
//     stream with a status: no or a refused hello, a frame over MaxFrameBytes or
//     MaxFrameItems, a client that does not read.
//   - K2 A batch stays a batch: one Write, one Read and so one wake-up per frame
//     and shard, never per key; another Write for each 64 operations that bring back
//     or write again what is there. Answers that wait travel together.
//   - K3 Done never blocks and calls nothing but the stream's own outbox: it may
//     run in a group's apply loop. The outbox needs no bound of its own, since an
//     operation is in flight from its admission until its answer was handed to
//     gRPC, and admission is bounded. Answers that carry values are bounded in
//     bytes too (see outbox).
//   - K4 Operations of a stream are forwarded only if they ask for it (relay.go). They
//     and unary operations travel at most one hop, and a forwarded one none.
//   - P8 A shard that answers slowly, or never, delays the operations of other shards
//     behind it on a stream once, for at most maxQuotaWait (see shardQuota).
//   - K5 An error tells the truth: whatever may have reached another node or a
//     group and was not answered by it is OUTCOME_UNKNOWN for a write.
//   - QU1: a leader refuses a client's write that may add data under an exceeded quota, and no other.
//   - QU2: a move under an exceeded quota is admitted only if it writes nowhere else, and is then measured.
//   - QU3: while no quota is exceeded and none evicts, a request does not look at the quotas.
//   - HN4: a relayed operation keeps its request ID, and passes the checks and limits of its stream.
//
// # Transactions over several slots
//
// The leader of the lowest slot gives such a transaction to its coordinator (package txn), whose steps
// go to the leaders of the other shards (steprouter.go, steps.go). A write that meets a lock is parked
// like one that waits for cache leases. Reads of locked keys are batched apart from the others.
//
// # Scans
//
// A Scan is a stream of pages from one view of a replica. It holds its view and one
// page, not a place in a group's queue. What gRPC's window takes is all that is sent
// ahead; a client that takes nothing for StallTimeout, and a view that the store
// gives up, end it with Unavailable, and the client goes on behind the last key. A
// call at the wrong node is answered with a redirect in its first page. A stream of
// Ranges.Scan can stay open for further scans (idlescans.go).
//
// # Watches
//
// Package watchhub matches changes with watches and queues them. Watches.Stream carries all
// watches of a client (watches.go), and a KV.Watch call is a stream with one watch on one shard
// (watch.go). Frames end between versions. A client that reads slowly falls behind the history
// and is told Compacted; one that takes nothing for StallTimeout is told Overloaded.
//
// # At the bounds
//
// A stream with too much in flight is not read from, and HTTP/2 flow control
// carries that to the client. Back-pressure comes first because it costs nothing
// and keeps the order of arrival; OVERLOADED answers would come back as more
// frames. OVERLOADED is for what cannot be foreseen or pushed back: values that
// turn out larger than the stream may hold, a shard's full queue, too many unary
// calls or streams, and the memory of all clients together (see package clientmem). A
// stream may use an eighth of the memory that is free; above that it is not read from.
// A stream with nothing in flight is refused instead: nothing would ever wake it. A
// client that takes no frame for StallTimeout is cut.
//
// Back-pressure stops a stream for all shards alike, so a shard in trouble must not
// cause it. Each shard has a quota of the stream's room: as much as it leaves free.
// What waits for room longer than maxQuotaWait is refused (see shardQuota). Package
// client keeps to the same quotas and so sees neither: a node then meets its own
// bounds only where the client has given up on an operation and the group has not.
//
// # Goroutines and locks
//
// A scan or a watch has two: gRPC's handler and the one that sends; the Server waits for that,
// too. Watches.Stream has a third, which reads commands.
// A stream has three goroutines: gRPC's handler, which waits for the end of the
// other two's work; a reader; a writer. A handler must return before gRPC frees
// the other two from Recv and Send, so the Server, not the handler, waits for
// them: Close returns when all are gone.
//
// Server.mu and audience.mu are taken before outbox.mu, never after. No lock is held
// across a call to a Group, to gRPC, or to a channel that could block.
package kvserver
