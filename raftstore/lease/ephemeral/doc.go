// Package ephemeral removes the keys of owners that have stopped sending keep-alives (docs/design/locks.md).
//
// Which key belongs to whom is replicated state (see [state.Registration]). When an owner was last
// heard is not: each node keeps that in its [Registry], and only for owners that have keys on it. A
// keep-alive therefore costs no log entry, and cannot make the registry grow.
//
// Each replica has a [Table], which its apply loop feeds. While the replica leads, the registry
// watches the table and evicts keys in three steps:
//
//  1. It notices that an owner has been silent for the TTL of a key.
//  2. It confirms the leadership with a quorum.
//  3. It proposes the evictions that were due before step 2 and still are. They pass cache leases and
//     transaction locks like any write, and are decided again if those hold them up. A key that is
//     known to be locked is not proposed.
//
// # Invariants
//
//   - EK3: time counts against an owner only while this node could have heard it and could have
//     acted. The timers restart with each leadership, split and merge, after a failed confirmation
//     or a pause of the process, and while the node refuses its clients. They run slower while the
//     process is starved.
//   - EK4: an eviction is proposed only if a quorum confirmed the leader after the key was due. A
//     leader that is cut off hears nobody, and whatever it appended could be committed later.
//
// # Goroutines and locks
//
// The caller runs [Registry.Run]. One mutex guards the registry and all its tables. It is a leaf, and
// an apply loop takes it only for entries that change a registration.
package ephemeral
