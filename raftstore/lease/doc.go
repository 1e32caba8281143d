// Package lease is the server side of cache leases, which let a client answer linearizable reads
// from its own memory. It depends on neither Raft nor gRPC streams, and time is passed in.
//
// A [Holder] is one client stream. It has at most one short lease per shard, and under that lease a
// callback for each key that it caches. Both are kept in the [Table] of the shard's current
// leadership. Only the list of leased key prefixes is replicated.
//
// docs/design/caches.md has the safety argument.
//
// # Invariants
//
//   - CL1: a key is leased only under a prefix that the shard has applied. A prefix is removed only
//     when no lease of this leadership or an earlier one can depend on it.
//   - CL2: a callback is registered before its key is read, and never while a write of the key is in
//     flight.
//   - CL3: a lease is extended before a ReadIndex round, and the client is told only after that round.
//     An expired lease is never valid again.
//   - CL4: a write is proposed only when its keys have no callbacks. A callback that was granted ends
//     only by the holder's acknowledgement or by the expiry of its lease, never by a broken stream.
//   - CL5: only the blocked operation waits. The proposer and the other writes of its batch do not. A
//     blocked transaction keeps its locks in other shards.
//   - CL6: a new leader blocks writes under the replicated prefixes for [Hold]. Recovering or recreating a
//     shard waits that long first, because the prefixes may be unknown.
//   - CL7, in the client: a lease counts from when its request was sent, and an acknowledged
//     revocation also covers the answers that are still on their way.
//   - CL8: slots leave a shard only while it has no prefixes.
//   - CL9: no lease is extended beyond the expiration time of a key that it may still cover.
//
// # Locks
//
// A table's lock is taken before a holder's, the registry's or the [Sink]'s, and never after them.
package lease
