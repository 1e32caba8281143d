// Command peers holds the benchmarks that start whole clusters on this machine:
//
//	peers [flags]              Ringfort beside etcd, NATS, Redis and two floors (make bench-peers)
//	peers scale [flags]        Ringfort with 3, 6 and 9 nodes (make bench-scale)
//	peers connections [flags]  the memory that a client connection costs a node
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
// # Systems
//
// What an answer promises differs:
//   - etcd: a put is synced on a majority, a get is linearizable. One Raft group.
//   - NATS, sync_interval always, three replicas: a put is synced on a majority; a get comes from any
//     replica and may be old. One Raft group for the bucket.
//   - Redis, appendfsync always, three masters with a replica each: a put is synced on the master and
//     goes to its replica later, so a failover may lose it; a get may be old after one. Its client
//     object is a pool with a connection for each concurrent call.
//   - Ringfort: a put is synced on a majority, a get is linearizable. Six Raft groups by default.
//
// The floors show what Ringfort's parts cost alone:
//   - echo: three processes answer Ringfort's frames on gRPC streams and store nothing. A client
//     object has a connection to each and batches concurrent calls.
//   - Pebble: one database in this process, without a write-ahead log, like a node's state. Its
//     CPU time includes the load generator's and is shown as the servers'.
package main
