// Package gossip spreads three hints between the nodes of a cluster: who is
// alive, where they listen, and which node holds the newest shard map.
//
// It decides nothing. No replica moves and no read is trusted because of
// gossip, which is why it may be wrong for a while: a paused node looks dead, a
// dead one alive. It carries no map either; a node with a higher epoch is asked for
// its map over gRPC. It wraps hashicorp/memberlist, whose peculiarities stay in here:
//
//   - A member's name is the node's id and the process's run, so a node that
//     restarts on another address at once is not refused as a conflict with the
//     name its dead predecessor still holds. Our member table keeps the newest run
//     of every node.
//   - Callbacks arrive under memberlist's own lock. They touch only the member table
//     and a one-element channel, and nothing here calls memberlist while it holds the
//     table's lock.
//   - memberlist forgets dead nodes, so after a long partition no node would contact
//     another again: the seeds are joined periodically.
//   - Metadata over 512 bytes makes memberlist panic: its parts are bounded here.
//
// The caller starts one Gossip per process and calls Leave (or not: then it
// looks like a crash), then Close.
//
// # Invariants
//
//   - G-CLUSTER: a member of another cluster is never in the member table, and does not
//     enter memberlist's own either (two clusters must not merge through a stale
//     address). Nodes of no cluster yet are visible to everyone.
//   - G-META: encoded metadata is at most MaxMeta bytes.
//   - G-EPOCH: a node starts one broadcast for each new highest epoch, however many nodes report it.
//
// # Goroutines and locks
//
// One goroutine of our own (worker) joins seeds and announces changed metadata;
// Close waits for it. Lock order: memberlist's locks, then memberTable.mu, last of all.
package gossip
