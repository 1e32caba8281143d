// Package blocking decides when the blocking commands of Redis clients may pop or read. It never changes
// data itself, and leaves permissions to its caller. docs/design/scripts.md has the reasons for its design.
//
// A [Wait] has one ticket for each of its keys. Its node's [Client] sends each ticket to the [Server] on
// the key's leader, which keeps a queue for the key in memory. The server reads the key when a ticket
// arrives or the key changes, and reserves its elements for the oldest tickets. Their waits then pop
// like any other client, so a wrong decision here can delay an element but cannot lose or repeat it.
//
// # Invariants
//
//   - BL1 The elements of a key are offered to its tickets in the order in which their waits began, and to
//     no more tickets than are needed to take them. No ticket can take what is reserved for another.
//   - BL2 Waiting writes nothing to a log.
//   - BL3 No wake-up is lost. A server follows a shard's changes before it reads a key, and drops the
//     tickets when it can no longer do so. A dropped ticket is queued again. A reservation ends with
//     its ticket, with its link, or after reservationTimeout.
//   - BL4 No pop starts for a connection that is known to be closed. Package resp provides this.
//   - BL5 An incomplete collection has no elements to offer, so its waits continue.
//   - BL6 The work of a consumer group causes no reads for the waiting readers or other groups of its stream.
//   - BL7 A wait ends with a null only if the shards have confirmed that its keys had nothing for it.
//
// # Goroutines and locks
//
// A server has one goroutine for each shard with tickets, and one for each key that it is reading. Each
// end of a link has up to three. The Close methods wait for them. A server and a client have one mutex
// each, which is taken before that of an outbox.
package blocking
