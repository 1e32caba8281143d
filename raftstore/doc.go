// Package raftstore is the set of replicas on one node: one Raft group per shard, on shared logs and one Pebble
// database. A [Store] builds the packages below, and decides which replicas exist and run. It does not
// know other nodes' addresses, shard placement, clients or gRPC services.
//
// # Packages
//
// README.md in this folder lists all packages, and says where to begin reading.
//
// Each of these imports only earlier ones, and none of them knows the Store:
//
//	storage           both databases, the key index, the history files and disk space
//	group/applied     what a replica has applied, and the views of it
//	group/role        who leads, who votes, and shard time
//	group/reads       reads at every consistency level
//	group/writes      the write queue and the proposer
//	group             one replica: applying, leadership, members, splits, merges and snapshots
//
// These services work on all running replicas:
//
//	logs              flushes the state and truncates the Raft logs
//	watchdog          recovers replicas that are stuck or have lost their leader
//	cut               takes the snapshots for backups
//	verify            hashes replicas and locates damage
//	scans             opens one view of many replicas
//	compaction        reclaims disk space on request
//	snapshot/sources  opens and keeps the snapshots for other members
//	history/keeper    limits, purges and prunes the change history
//	usage             measures how many bytes each storage quota uses
//
// Package state decides what each command means, and package replica has the types of requests, so
// that those who serve clients need neither Raft nor Pebble. Package admission refuses writes under
// overload, and package diskhealth detects a stalled disk. Tests use storetest and group/grouptest.
//
// # The life of a replica
//
// [Store.Create] creates the first replicas of a shard. [Store.CreateBlank] creates a replica of a shard
// that runs elsewhere, which serves nobody until it has received a snapshot. [Open] checks and starts
// what is on disk, and finishes what a crash has left between the two databases. [Store.Restart] stops
// one replica and opens it again after the same checks. [Store.Recover] makes a replica the only voter
// of a shard that has permanently lost its quorum. [Store.Seed] creates the only replica of a shard that
// replaces a lost one, and [Store.SeedFromTables] does so for a new cluster that is formed from a backup.
//
// [Store.Retire] removes a replica permanently and remembers its ID. A replica whose data or log cannot
// be trusted is quarantined instead: it never serves or votes again, and its data stays until it is
// retired.
//
// A replica that has applied a split or a merge asks the store, through [group.Host], to start the new
// replica or to remove the merged one. The slot ranges of a node's replicas never overlap, and a
// snapshot replaces nothing of a newer shard. So no order of splits, snapshots and creations deletes
// another replica's data.
//
// # Invariants
//
//   - P1: nothing is acknowledged before its entry is committed, and an entry counts for a majority
//     only where the log database has synced it.
//   - L2: a new descriptor is flushed before its log begins, and the log begins before the replica acts. An
//     ingestion is marked in the log database before it starts. A removal deletes the log and the votes
//     first, and the descriptor last. A merge is flushed before the right shard's log is deleted. Only the
//     child of a split has a log before its descriptor is flushed, and its parent's log stays until then
//     (see splitOff). Startup can complete each of these after a crash. A log without its descriptor cannot
//     be replayed, and a descriptor without its log could vote twice in one term.
//   - F3: only Retire removes a replica, and it may come before the replica exists. Absence from the shard
//     map deletes nothing, because the map may be stale. A replica is retired when its shard's leader does
//     not list it and the shard has all its voters. Until then it is quarantined.
//   - G1: while a replica on a node covers a slot, no other replica of that slot is created there, not even
//     an empty one. An empty child of a split could otherwise vote, and then have its term reset when the
//     split is applied, which would allow two leaders.
//   - LH6: a node that most of its peers cannot reach gives up its leaderships without the controller.
//
// # Goroutines and locks
//
// The store runs the loops of its services, a sweeper for deadlines and a periodic tick, and Stop ends
// them before the replicas. Only one creation, restart or removal runs at a time. The callbacks of
// writes and reads run on the apply loop, a read worker, the sweeper or the caller's goroutine, and no
// lock is held while they do.
package raftstore
