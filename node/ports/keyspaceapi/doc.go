// Package keyspaceapi serves kv.v1.Keyspace, which scans and watches all shards for a gRPC client that has
// no shard map. It only translates: package rangeread makes the pages and streams, as for the HTTP port.
//
// # Invariants
//
//   - KS1 No response exceeds 4 MiB, unless a single item or change does.
//   - KS2 A fragment has the position before its write, so a client that resumes misses no part of that.
//
// # Goroutines and locks
//
// The package starts no goroutines and has no locks. [Streams] owns the goroutine of each call.
package keyspaceapi
