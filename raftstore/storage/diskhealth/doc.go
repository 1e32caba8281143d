// Package diskhealth decides whether a node's disk is stalled, and what the node does about it.
//
// Raft does not notice a hung disk. Heartbeats have their own goroutines, so a leader whose log or
// state machine is stuck would keep its followers, and a transfer would wait in the same main loop.
// The [Detector] therefore watches the oldest pending log sync, which concerns all replicas, and the
// unapplied entries of each [Replica]. After the stall timeout it mutes the affected replicas until the
// disk has worked for a while, and after the exit timeout it ends the process (D1).
//
// Both help only if other nodes can take over (D3). When the disks of a quorum stall together, as on
// shared storage, they would only add elections and restarts to the outage. A node that waits for its
// disk therefore asks its peers how long they wait for theirs. The reports are hints: they decide who
// leads and who runs, but never what is committed or read.
//
// The detector has one goroutine, which never waits for the disk. All locks are leaves.
//
// # Invariants
//
//   - D1: if a log sync, or the application of a committed entry, is pending for more than 2 seconds, the
//     affected replicas step down. After 15 seconds the process exits. Raft sends heartbeats from separate
//     goroutines, so a leader with a hung disk would otherwise stay leader indefinitely.
//   - D3: the times of D1 do not count for the only voter of a shard, or while the other voters lack a
//     quorum because they are unreachable or their disks are stalled too. A process does not exit for a
//     database that is working off a backlog.
package diskhealth
