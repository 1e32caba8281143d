// Package reads serves a replica's reads at every consistency level.
//
// A linearizable read at the leader waits for the node's next ReadIndex round (package readindex),
// which proves that no later leader had been elected when it began. The read then waits until the
// commit index of that moment is applied. It is answered from the row cache if that has all its keys,
// and otherwise by a worker from one view, which also has the shard's slot range. A leader lease
// replaces the round.
//
// A follower finds that index with a poll, in one round trip and with one message per pair of nodes for
// all waiting shards and reads. If the poll proves nothing, the follower asks the leader to run a round.
// A spread get, which the follower serves only to relieve the leader, is sent on to the leader instead.
//
// A session read is answered once its version is applied, and a bounded-stale read by the newest
// known index. Both fall back to a round. A read of any age is answered at once.
//
// # Invariants
//
//   - R1: a read's quorum is counted among the voters of the latest configuration, as of after the read
//     arrived. A leader that is being removed must not count itself.
//   - R2: a read's index is Raft's commit index, and the slot range is checked in the view that serves the
//     read. Otherwise a committed but unapplied range change would let the old owner answer.
//   - R3: the readers of a ReadIndex round are fixed before its first message is sent. A confirmation that
//     was requested before a read arrived proves nothing about that read.
//   - R4: the age of an index is measured on CLOCK_BOOTTIME from before its round began. The monotonic
//     clock of a suspended machine stops while writes continue elsewhere.
//   - R5: a poll proves a read index only if the leader of the polling replica's term names it, and a
//     majority of that leader's voters is in the term. Learners and the voters of another configuration
//     could confirm a leader that has been replaced.
//   - R6: a follower answers a spread get only if none of its keys is due by the clock that the leader has
//     given in the poll. Otherwise a default get could return an expired key.
//   - R7: a follower keeps a read waiting for at most its MaxLag after it has the index, or a poll has
//     failed. This holds at any level. For a while, it then refuses every read that would have to wait.
//     Otherwise one lagging replica would delay reads that others could serve.
//   - R8: a row of the cache is due for a read or scan exactly when the stored value would be. Otherwise a
//     key could outlive its TTL, or a transaction miss its expiration, only because it is cached.
package reads
