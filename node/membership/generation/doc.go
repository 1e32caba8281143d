// Package generation detects that a node runs on a stale data directory: a disk that was rolled
// back to an older image, or a copy of another machine's. Such a node has forgotten votes and
// acknowledged writes, so it must not take part in Raft.
//
// A directory cannot reveal its own age, but peers can. Each directory has a generation, which
// advances at every start and every Interval. Every node stores the newest generation that it has
// seen of each peer. Nodes exchange these values before any Raft message, and every Interval
// afterwards. A node is stale if a peer has seen a generation that its directory never had.
//
// # Invariants
//
//   - A node announces only durable generations, so a crash or a full disk never makes it stale.
//   - A node records a peer's generation only from a response. The peer has checked the previous
//     value by then, so a stale peer cannot overwrite the evidence against itself.
//   - A directory lists its recent runs instead of counting them, so restarts do not let a stale
//     copy catch up.
//   - The verdict is stored, so it holds while the peer that knew is down.
//   - L8: a node exits if a peer has seen newer data under its ID, or if its ID responds at another
//     address. Such a node has forgotten votes and acknowledged entries.
//
// A rollback goes unnoticed here if no reachable peer has seen a generation newer than the image.
// Package raftstore/group/divergence limits the damage in that case.
package generation
