// Package leasetimers renews and expires the leases of etcd namespaces (docs/design/namespaces.md).
//
// Which leases exist is replicated. When each is due is known only to the leader of its shard, so a renewal
// is no write. For each leadership, [Timers] scans the shard for namespaces, lists their leases, and then
// follows their changes from within the apply loop. [Client] reaches those timers from any node.
//
// The leader also finishes a deletion or a restore that no client takes the steps of.
//
// # Invariants
//
//   - LT1 A renewal is acknowledged only if a quorum has confirmed the leadership after its arrival, and
//     never once the expiration of its lease is decided.
//   - LT2 An expiration is decided only if a quorum has confirmed the leadership after the lease was due.
//     It is proposed only in that leadership, and names the lease's serial number.
//   - LT3 Time counts against a lease only while its holder could have renewed it. The timers restart with
//     each leadership, after a failed confirmation or a pause of the process, and after the node or the
//     namespace has refused clients. They run slower while the process is starved.
//   - LT4 A shard has one write of the timers in flight, which deletes a bounded number of keys.
//
// Package ephemeral has the same rules for ephemeral keys. It shortens the wait after many elections, which
// would break the promise of a renewal that another leader has acknowledged.
//
// # Goroutines and locks
//
// [Timers.Run] owns at most one worker for each shard. One mutex guards all timers. It is a leaf, and an apply
// loop takes it only for changes of namespaces.
package leasetimers
