// Package simkinds is the table of the simulator's kinds of scenario. The tests in tests/sim take
// their numbers of seeds from it, make sim its names, and the soak its stages.
//
// To add a kind, write a test in tests/sim that calls eachSeed, and give it a row here. The test
// draws the plan from the seed and checks afterwards that its scenarios covered enough. What can run
// under random faults needs no kind: it is a feature of the kind random, in tests/sim/features.go.
//
// # Kinds
//
//   - random: clusters under random faults, each with three or four of the features; the default.
//   - liveness: progress under a permanent fault.
//   - networks: the same with loss, low bandwidth, an MTU black hole, a blocked port, flapping links or
//     forgotten connections.
//   - transactions: cross-shard transactions whose coordinators stall and crash.
//   - directories: consistent scans and transactions with ranges, through splits, merges and lost history;
//     progress on busy ranges.
//   - readers: every reader of several keys, without options and on every port, must show one moment and
//     may fail only in a crash. They run beside transfers, expirations, stalls of up to five seconds,
//     splits, merges, moves and rolling restarts.
//   - etcd: requests, watches and leases of two etcd namespaces, through crashes, pauses, partitions,
//     splits, merges and moves. A model checks every response and event.
//   - leases: cache leases, with pauses and drifting clocks.
//   - controllers: controllers that count objects in a mirror, with and without Sync, under deposed
//     leaders, crashes, splits and merges.
//   - history: consumers of the change history that may never be compacted.
//   - read-through: a read-through cache whose writers fail at every step, beside evictions and deployments.
//   - skew: the HTTP and Redis ports, with one wrong clock.
//   - shared-commits: scripts that commit together across shards, as watches and restores see them.
//   - sharedrestores: restores whose processes are killed or paused, with clients, power cuts, splits and
//     merges.
//   - checkpoints: interrupted restores, with power cuts, splits, merges and deleted keys.
//   - queue-backups: backups of job queues, with a wrong clock.
//   - flushes: reads and writes during FLUSHDB and FLUSHALL, with a fault at one of their steps, splits and
//     merges.
//   - ranks: a sorted set that gets its rank index amid writes, a split and a crash.
//   - watches, limits: watches across restarts, and a user at its limits.
//   - storms, growth: constant splits and merges, and added and removed nodes.
//   - reshards: reshards that replace each other amid transfers, while faults interrupt their splits, moves
//     and merges.
//   - standby: faults in a primary and its standby, followed by a failover or a planned switch.
//   - standby-operators: operators' commands at random and clients' writes on both sites, while the
//     location fails or caches missing files. Both sites may serve only after an operator's false
//     statement. Seeds add leases, lost mounts, a lost system quorum and a one-way copy of the location.
//     The primary also has a lock, an ephemeral key and a read-through cache.
//   - followers: mirrors of transactions, and watchers of an etcd namespace that is removed and created
//     again, through splits and partitions.
//   - freezes, slow-followers, outages: frozen disks, stalled compactions and long outages.
//   - rollbacks, txn-rollbacks, clones: rolled-back disks, also during transactions, and cloned disks.
//   - backup-parts: backups that all nodes write, during kills, splits, merges, reshards and lost mounts.
//   - backups, ranges: scheduled backups under faults and wrong clocks, and verification by slot range.
//
// # Memory
//
// A scenario may keep 4 GiB reachable, unless its row says more. Garbage does not count, so the limit means
// the same with any GOGC. A scenario that exceeds it ends the process, which prints the path of a heap
// profile and the command that repeats it. ARGS=-sim.memory=6000 tries another limit, in MiB.
package simkinds
