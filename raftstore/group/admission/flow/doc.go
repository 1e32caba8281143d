// Package flow slows writes down to the rate that a shard's replicas can absorb (docs/design/overload.md).
//
//   - A [Budget] turns samples of a node's state database into the rate that the node can take, and
//     [Share] divides that among its replicas.
//   - An [Intake] belongs to a replica. It lowers the share while the replica is behind, which gives
//     the budget that the replica reports to its leader.
//   - A [Gate] belongs to a replica too. It declines the entries that exceed the share or, if the
//     replica is [Needed] for the quorum, defers applying them (docs/design/overload.md).
//   - A [Selector] belongs to a leadership. It picks the lowest budget, but exempts one follower that
//     is much slower than the others.
//   - A [Pacer] tells the proposer how long to wait to stay within that limit.
//
// [Node], [Replica] and [Leader] hold these parts for their owners.
//
// Rates are in bytes of log entries per second. The package reads no clock and starts no goroutine:
// callers pass the time, as a reading of a monotonic clock.
//
// # Invariants
//
//   - FC1: a leader proposes no faster than the lowest write budget of the replicas that count. A write
//     that cannot wait is rejected as overloaded before it is in an entry, by its deadline.
//   - FC2: reads, the system shard, and writes that finish work or free space never wait for a budget.
//   - FC3: at most one follower of a shard is exempt, and never one that the quorum needs. A follower that
//     it does not need declines entries beyond its budget. One that is behind asks for less than it
//     applies.
//   - FC4: a follower that the quorum needs stores entries at the speed of its log, up to a bounded
//     backlog, and applies them within its budget. Its leader keeps leading meanwhile.
package flow
