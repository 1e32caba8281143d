// Package role knows a replica's place in its Raft group: whether it leads, who else does, which
// members vote and what the shard time is. It owns the Raft instance and its transport, and has the
// steps of a leadership transfer that involve only Raft.
//
// A [Leadership] is one term in which the replica leads. It begins with [Role.Begin], serves from
// [Leadership.MarkReady] on, and ends with [Role.End]. Package group makes these calls, because reads
// and writes must follow each of them in a fixed order. A leader stamps no entry before a clock round
// of its own term, nor after its clocks have drifted apart (T1).
//
// # Invariants
//
//   - T1: a leader assigns shard time only after a clock round in its own term. Shard time advances to the
//     (f+1)-th highest of the voters' clocks, where f is the number of failures that the shard tolerates,
//     and never goes backward. No single clock can determine it.
package role
