// Command peers holds the benchmarks that start whole clusters on this machine:
//
//	peers table [flags]        every request through every interface, beside etcd or Redis
//	peers [flags]              Ringfort beside etcd, NATS, Redis and two floors
//	peers connections [flags]  the memory that a client connection costs a node
//	peers cache [flags]        cache leases beside Redis client tracking
//	peers redis [flags]        redis-benchmark on the Redis ports beside Redis Cluster
//	peers collections [flags]  one list beside Redis, and old and large collections
//	peers txn [flags]          the latency and fairness of cross-shard transactions, beside etcd
//	peers large [flags]        bulk operations and requests on millions of keys
//	peers ephemeral [flags]    ephemeral keys of many clients through faults
//	peers scale [flags]        throughput by cluster size, with an equal CPU quota for each server
//	peers turns [flags]        builds and layouts side by side, in many short turns
//	peers backups [flags]      the time of a backup by cluster size, with an equal CPU quota for each node
//	peers idle [flags]         the CPU time of an idle node, with all variants running at once
//	peers ttl [flags]          reads of keys with a TTL and read-through misses, beside plain requests
//	peers namespaces [flags]   what etcd namespaces cost when idle, beside a busy one, and at 10 GiB
//	peers stalls [flags]       what a killed, paused or slow leader costs clients, beside etcd
//	peers stability [flags]    elections and failed calls without a fault, beside the last release
//
// make bench-peers SUITE=NAME builds what they need and runs one of them.
//
// Each prints Markdown tables and lists its flags with -h. It is a module of its own, so that
// nobody who uses Ringfort inherits the dependencies.
//
// # Method
//
// All clusters run all the time and are measured in turns, each after a warm-up and once the
// servers are nearly idle. Figures are medians of the rounds. A ratio is the median of the
// per-round ratios, which cancels slow changes in the machine's speed. A failure is shown in its
// row, and the command exits with 1 after the remaining measurements.
//
// A shape such as 256/64 means 256 callers on 64 independent client objects, for every system.
// The load comes from internal/workload, like that of kvctl bench. At a fixed rate, latency counts
// from the time an operation was due, and operations that no caller was free to send are shown
// as unsent.
//
// With -delay, everything runs in a network namespace that delays each packet. Most latencies are then
// given in round trips, as measured on an idle TCP connection before the servers start.
//
// # Systems
//
// What an answer promises differs:
//   - etcd: a put is synced on a majority, a get is linearizable. One Raft group.
//   - NATS, sync_interval always, three replicas: a put is synced on a majority; a get comes from any
//     replica and may be old. One Raft group for the bucket.
//   - Redis, appendfsync always, three masters with a replica each: a put is synced on the master and
//     goes to its replica later, so a failover may lose it; a get may be old after one. Its client
//     object is a pool with a connection for each concurrent call.
//   - Ringfort: a put is synced on a majority, a get is linearizable. Six Raft groups, as in a local
//     cluster. The commands table, namespaces and large use the single one of kvctl cluster init.
//
// The floors show what Ringfort's parts cost alone:
//   - echo: three processes answer Ringfort's frames on gRPC streams and store nothing. A client
//     object has a connection to each and batches concurrent calls.
//   - Pebble: one database in this process, without a write-ahead log, like a node's state. Its
//     CPU time includes the load generator's and is shown as the servers'.
//
// # The table
//
// The table command starts etcd and two clusters of three nodes. One has the defaults, and the other
// keeps six shards. table_rows.go lists the rows. A request is written once, against a small interface
// such as lister, and each way to reach a system implements those that it can.
//
// CPU times include the background work during a turn. Bytes written per byte count from the start of a
// row until the servers are idle, and hold only if the row fills several memtables. Puts of 4 KiB and
// more overwrite 4,000 keys, in rounds that are three times as long.
//
// etcd has its default settings and a larger quota. The counterparts are:
//   - The Go client: etcd's, which knows all members.
//   - gRPC, and gets and puts on the plain Redis port: gRPC on one member. Both systems have their
//     clients spread evenly over the servers.
//   - HTTP: the JSON gateway. kvctl: etcdctl. Both of these programs start for each request.
//   - Client.Update: the serializable STM of etcd's client.
//   - Getting or putting many keys: one transaction.
//   - A TTL or an ephemeral key: a new lease for each key. A lock: concurrency.Mutex.
//   - A listing with a limit: the same, but etcd also counts all keys of the range.
//   - A snapshot: reads at the revision of the first one.
//   - Commands that etcd lacks: one Redis server with appendfsync always. The Go callers limit its rate,
//     so the redis command shows a wider gap.
//
// # Cache leases
//
// The cache command runs two Ringfort clusters. One never sees a lease, because a shard keeps a
// leased prefix for a while after its last holder has left. The parts are:
//   - hit: gets of one key in a loop.
//   - values: hits in memory of package readthrough and of rueidisaside, with a flat and a nested value.
//   - mix: every caller writes in exactly one of every n operations. Caches start with the share of
//     the keys that they would hold in the long run, since a warm-up would take too long to get there.
//   - silent: what a holder that stops reading its connections costs writers.
//   - others: throughput outside the leased prefix, and the gap in writes after a leader is killed.
//
// A read is stale if it returns an older version than one whose write was acknowledged before the
// read began. The servers assign the versions, so concurrent writes of a key have an exact order
// without taking turns, which would make the hottest key the bottleneck. Redis has no versions, so
// its write is a script that counts them at the start of the value.
//
// # TTLs and misses
//
// The ttl command compares requests on one cluster with one shard. Its reads go to 10,000 keys with a TTL
// and as many without, which fit in the row cache at the default value size. Its misses are of new keys,
// with an origin that costs nothing. Their control gets a new key, and puts a value with a TTL twice.
//
// # Redis ports
//
// The redis command runs redis-benchmark against Redis Cluster, against Ringfort's cluster ports, and
// without --cluster against the plain port of one node, which forwards. Two properties of
// redis-benchmark 7.0 in cluster mode apply to both systems: it uses only the first slot of each
// node, so three shards get all the load, and it rounds the time of a run up to a quarter second.
// A run in which a client was redirected is repeated.
//
// # Collections
//
// The collections command runs redis-benchmark without pipelines on keys of one slot. The parts are:
//   - queue: LPUSH and LPOP on one list, beside Redis, by default without a replica. Clients connect to
//     the plain port of the shard's leader, or to that of another node. Every pop gets an element.
//   - aged: the same on a new list, and on one that has passed many elements and was never empty.
//   - sizes: commands on a thousand elements and on many.
//
// # Transactions
//
// The txn command measures the last variant. Earlier ones run only in the first part. The parts are:
//   - single: CPU time per get and put. All variants are under load at once, so that they see the
//     same speed of the machine; measured in turns, they differ by more than a few percent anyway.
//   - commit: one caller's commits of a comparison and a put in each of two shards, and of up to eight.
//   - contention: transfers among ten accounts with Client.Update and with etcd's STM. Both read two
//     accounts in one call and then commit if neither has changed. It fails if the total of the accounts
//     changes, or if one of Ringfort's callers commits nothing.
//
// # Large data
//
// The large command, unlike the others, runs one cluster at a time, and a new one in every round.
// With -together, it keeps one for each system. Keys have the form obj/ID/0 to obj/ID/9, with a random ID
// and 256 random bytes, and are written in random order. Every row starts on idle servers, and checks its
// result. The rows are:
//   - load: batches of 100 keys from 32 clients, and the bytes that a server writes until it is idle.
//   - get, put, list: requests from 32 clients for 4 s. With the suffix -tag, the ID is a hash tag.
//   - backup, verify, export, scan, delete, import: one kvctl command on all keys.
//   - restore-new: cluster init --from, until three replicas have everything.
//   - restore-live: backup restore --prefix into a running cluster.
//
// These run only if they are named:
//   - restore-log: a full restore into a cluster that is already formed.
//   - restore-new-killed, restore-log-killed: the same while kvctl is killed three times and a node twice.
//   - verify-share, restore-share, delete-share: the share of their rate that 16 clients keep meanwhile.
//
// # Ephemeral keys
//
// The ephemeral command fails if keep-alives add log entries, if a key of a live client expires
// during a fault, or if a key of a killed client outlives its TTL by more than a second. The
// clients run in two child processes. These are killed once the leaders have been rebalanced, because
// a new leader restarts the timers.
//
// # Scale
//
// The scale command runs one size at a time, beside a control of independent three-node clusters with
// about as many nodes in all. The control is under load all at once, and counts as its number of
// clusters. Each server starts with its quota. docs/reference/scaling.md describes the loads.
//
// With -together, there is no control. All variants and systems of a size run at once, and take turns.
// The turns command is the same without quotas, and with more and shorter turns. Client objects
// last through all turns. In each turn, the callers run without a break through the warm-up and the
// measurement, which counts the requests that finish in it. Rates and CPU times are compared within
// each round, and the table has the median and the range of these ratios.
//
// A quota is the limit only while the busiest node uses nearly all of it and the machine has idle
// time. The table shows both. If they are low, add callers or lower -cores.
//
// A variant with reshard=N runs kvctl cluster reshard N --wait before it is measured, with its quotas
// and under a load of transfers among all keys. The run fails if a transfer fails or the total of the
// accounts changes.
//
// With -saturate, all Ringfort clusters first run the first load at once, and a variant with shards=N may
// split. Each change of a layout is printed. The run fails if a request fails.
//
// # Backups
//
// The backups command loads the same keys into a cluster of each size, and then gives every node its
// quota. The clusters take turns at kvctl backup create --on-nodes, each time to a new path. The time is
// that of the whole command. kvctl and the S3 server have no quota.
//
// # Stalls
//
// The stalls command starts a new cluster of three nodes for each system and kind of fault, one at
// a time. Both systems have their default settings. The victim is etcd's leader, or each of
// Ringfort's nodes in turn. Ringfort's leaders are spread evenly before each fault, so the victim
// leads a third of the data shards, and every third victim also leads the system shard. A fault
// begins at a random moment, and ends when all writers have recovered.
//
// A writer puts one key every 25 ms, and repeats a failed attempt after 5 ms. A fault's stall is the
// longest time between two acknowledgments of any one writer, so it is never below 25 ms.
//   - Ringfort has a writer for each shard on each of three ports, all at once: one Go client that
//     lives through all faults, and the HTTP and plain Redis ports of a healthy node. An attempt may
//     take 10 s, so Ringfort has to find the new leader itself.
//   - etcd has six writers, whose client knows only the two healthy members. They give up an attempt
//     after 50 ms, because a put that was forwarded to a silent leader would wait for seconds.
//
// A slow node is judged by the 99th percentile in windows of 5 s, where a long put also counts for
// those that were due meanwhile. The healthy value is the median of three windows before the fault.
// The table has the window that begins 30 s after the fault, and the start of the first one that is
// within twice the healthy value.
//
// The faults cut and slow-disk need kvnode --fault-injection, so they have no figures for etcd. A
// node that is cut off from its peers still hears its clients.
//
// # Stability
//
// The stability command runs the last release and this build, or the variants of -ringfort, at the
// same time. Each gets an equal mix of gets and puts from its own kvctl bench, at 200 per second
// unless the load is the condition. The conditions are:
//   - load: 512 callers on 16 client objects, without pauses.
//   - disks: every sync of every node takes 100 ms longer.
//   - delay: every round trip takes 50 ms, also for clients.
//   - busy: four other processes spin.
//
// Its elections are those that were won, less the transfers that the controller logged. New terms
// also include the transfers and the elections that nobody won. A split would add to both. Several
// commands can run at once, but load and busy then affect all of them.
package main
