// Package sim runs whole clusters in virtual time: real nodes with Raft, Pebble
// on crashable in-memory disks, gRPC over in-memory connections and the real
// client library, under faults drawn from a seed, and checks what the clients
// saw.
//
// A seed fixes the plan (which fault when, which operations in which order), not
// the schedule: goroutines still race. A failure therefore saves its history, and
// -sim.repeat runs one seed many times. Package tests/simkinds lists the kinds of scenario.
//
// The parts are apart from each other: plan.go draws what shall happen,
// scenario.go and faults.go make it happen, registers.go is the clients. probe.go
// reads and repeats writes past the library; depose.go and hunt.go bring about the
// moments at which only a guard of the read path keeps a read from being stale, and
// read then. What clients saw is a history (package tests/history), at which the
// checkers of package tests/checker look; report.go is what the run really had.
//
// Beside them work mirrors (package model): single writers of their keys that use the
// whole data API at every read level, through caches and watches, and know what they
// must see.
//
// The clients are workloads of package workload, which runs of real processes have too:
// registers in every scenario, whose keys the probes use as well, and three more that the
// seed draws, with their own checkers (workloads.go).
//
// Shards are split meanwhile, and replicas moved where there are more nodes than these
// (splits.go, moves.go). Checkers that look at a shard's versions take for one what no split of
// the plan divides. In the end the replicas' own records cover each slot once, and no node has
// anything else.
//
// A storm (storm.go) has splits and merges all the time, and disks and processes that end: it looks for
// what waits for something that will not come.
//
// A plan with leases (leases.go) runs the cache workload, whose clients are paused, cut off in one
// direction and delayed, while the monotonic clocks of clients and nodes run at wrong rates.
//
// A read-through plan (readthrough.go) has the same faults, an evicting quota and the workload Origin, whose
// writers fail at every step. Six or more scenarios fail unless each mishap has struck at each step.
//
// Each random plan also has some features (features.go), such as changing settings, a delete job or a
// job queue on the Redis port, because faults lie where features meet. Six consecutive seeds have all of
// them, and -sim.features chooses them instead. The table coverage says what each must have exercised.
//
// A plan with transactions (transactions.go) is a random plan with all cross-shard workloads, in which
// coordinators lose power after each step. In all plans, coordinators stall between their steps, and no
// replica may have an intent or a transaction record in the end.
//
// Scenarios with a slow follower (slowfollower_test.go) hold up its compactions under steady writes, and
// check that flow control either exempts it or slows the clients, without a failed write.
//
// A liveness plan (livenessplan.go) has a second phase, in which one node stays faulty and the others
// must meet every demand within its bound (liveness.go, progress.go). They do so with full disks
// (fulldisks.go), a slow follower (backlog.go) or a hot key (hotkeys.go).
//
// What is checked: linearizability of every key (porcupine), the order of versions
// of every key and of views of every shard (linear checks over all operations),
// equal state hashes of replicas at one log index in the middle of it (compare.go)
// and of all replicas after the faults end, that the cluster serves every key again,
// and that the run had reads, writes and faults at all: a quiet run fails.
//
// Several times a second, one view of each node is scanned through the key index and by merging the
// slots, and both must return the same items (indexes.go). The summary counts these comparisons by
// their circumstances (indexreport.go).
//
// Some random plans begin at the cluster version of the last release, and without an index. They restart
// each node, raise the version among their faults, and crash a node as it builds its index (upgrade.go).
// All nodes run today's code; package tests/gate/upgrade runs the released programs.
//
// What it cannot see: the clamp of the commit index (S2) and the check of a proposal's
// term at apply (L6), which have tests of their own. R2 hardly shows in what clients
// are told, for a new leader serves only once its own term's first entry is applied. So the
// rule itself is checked: what any replica has applied is committed, and no later read may
// be behind it. Who breaks the confirm
// rounds on purpose leaves their clock rounds alone: without the voters' clocks no write
// is stamped, and a run without writes shows nothing.
//
// Not simulated: a process that is stopped as a whole. Hold stops all bytes to
// and from a node while its timers go on; a node with a long election timeout
// stands for a leader that has not noticed time passing. Disks hang, freeze and slow
// down above Pebble (rule M1): before a sync of the log, or before entries are applied.
//
// # Features
//
//   - settings, factors, maintenance: changes of settings and of the replication factor, cordons and
//     compactions.
//   - moves: concurrent moves, and failovers of the controller.
//   - ephemeral: ephemeral keys of live clients and of a dead one.
//   - purges: purges of deleted values from the history.
//   - delete-jobs: range deletes whose keys are rewritten; never with purges.
//   - quotas: a tenant that keeps reaching its storage quota. It also has a lock, an ephemeral key and a
//     read-through cache.
//   - mirrors: the snapshots of package mirror, beside transfers and writes that depend on each other.
//   - leader-leases: leader leases, with forced elections and drifting clocks.
//   - spread-gets: gets that followers serve for busy leaders, beside expirations and transactions.
//   - ports: registers and counters that gRPC, HTTP and Redis clients share.
//   - scripts: registers that are read and written by scripts; never with ports.
//   - pipelines: long Redis pipelines across shards.
//   - queues, consumer-groups: job queues, and consumer groups whose workers forget entries.
//   - trims: large trims of a list and a sorted set in scripts, with writes into the removed ranges.
//   - notifications: subscribers to expirations.
//   - sentinel: Sentinel clients that follow +switch-master.
//   - etcd: the clients of the kind etcd, in the default namespace.
//   - recreations: caches that watch a namespace, which is removed and created again, and split off.
//
// # Liveness
//
// During five seconds of ordinary faults, one node crashes, loses links, or gets a full, slow, hung
// or broken disk, and stays that way. In some scenarios, two other nodes swap their addresses for up
// to 10 seconds. Every request must then complete within its bound, keys must expire, locks must be
// released, and an unreachable node's replicas must be replaced. The safety checkers remain on, and
// the summary shows the longest wait for each demand. The seed modulo 6 selects the pressure:
//
//	0  The node fails amid splits, merges and moves.
//	1  A queue fills the disks, and is drained or deleted. No job may be lost, and puts must resume.
//	2  A follower with slow compactions falls behind before the other node fails.
//	3  One lock fences 128 writers, and must not be lost.
//	4  Transactions keep checking a dead client's ephemeral key.
//	5  A key changes during each run of an Update. Bursts of Update calls on it follow.
//
// # Transactions
//
// These plans have four to six shards. About half cut the power of coordinators, and half take backup
// snapshots, in which the bank's total must be 0. A third read under cache leases, and a fifth have
// drifting clocks. Locks and records must be gone 15 seconds after the faults. A run without a
// cross-shard commit fails, and so does a run of 50 or more scenarios without a split, a merge, a
// move, a snapshot or a kill after each step.
//
// # Directories
//
// These plans run the workload that reads ranges, on three, five or six nodes. Four in five have tiny
// change buffers, half of those have no history files, and a third of all plans purge the history.
// Clients delay their RPCs, so that writes come between the steps of a scan. A scenario in which too few
// operations on ranges succeed fails. After the faults, the readers and writers of a range that is
// written without pause must all finish within the progress bound. The rarest races, such as a
// key that moves between the two checks of Empty, are left to tests/gate/txnmodel.
//
// # Readers
//
// These scenarios (readers.go) have no plan. Every reader of several keys runs without options, on every
// port (ledgerreaders.go), beside transfers, renames, plain puts and expirations (ledgerwriters.go). One
// node at a time is paused for up to five seconds, and all are restarted in turn (readerfaults.go). The
// seed modulo 6 selects the nodes and shards, and whether there are splits and merges, moves or crashes.
//
// Whatever a reader has been given, also in a run that fails later, must have been true at one time
// during its call (ledgers.go). No call may fail unless a node crashes, except that another writer may
// cause a conflict of Begin. A request to the HTTP port, a Redis port or the Keyspace service is repeated
// on another node only if its own node has been stopped or paused.
//
// # Namespaces
//
// These plans (etcd.go) run the clients of package etcdload in two namespaces, and package revisions checks
// them. A fault strikes amid the steps of a large deletion. After the faults, abandoned leases must expire,
// every node must serve a write, and every watch must receive it.
//
// Plans of the kind followers (recreations.go) have the same faults, and the features mirrors and recreations.
//
// # Leases
//
// With leader leases, every replica that believes it leads is asked for 16 keys every 4 ms. No answer
// may be older than what any replica has shown. An ordinary election outlasts a lease, so the plans
// also force elections while one is valid.
//
// With cache leases, monotonic clocks run 9% too fast or too slow, so a node's advances by at most
// 1.198 s while a client's advances by 1 s. The checkers then extend staleness bounds and allow early
// expirations. Both make sim KIND=leases N=50 and make leases fail with fewer than a million hits.
//
// # Invariants
//
//   - M1: nothing waits below Pebble. Pebble holds a mutex during some file operations, and a goroutine
//     that waits for a mutex stops virtual time. Delays are injected above Pebble instead. A write stall
//     holds such a mutex too, so random scenarios do not limit the number of memtables. The tests of
//     raftstore cover stalls, with one shard or in real time.
//   - M2: a simulated crash cuts the node's connections, then copies what its disk has synced, and only
//     then closes the node. Nothing that the copy lacks can therefore have left the node.
package sim
