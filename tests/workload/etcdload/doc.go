// Package etcdload is the clients of one etcd namespace, whose history package revisions checks.
//
// Each call goes to a random node, and is never repeated. The clients use the generated gRPC code instead
// of etcd's library, which would hide errors, and the messages of watches.
//
//   - Writers and readers share a few keys, and name revisions that they have seen (keys.go).
//   - Holders keep leases alive for a while, and then revoke or abandon them (leases.go).
//   - One client deletes more keys than fit into one step, just as a fault strikes (bulk.go).
//   - Some watchers stay on their nodes, and others keep resuming elsewhere (watches.go). One watches all
//     keys, and provides the log for the checker. No compaction overtakes it.
//
// [Recreated] has other clients, for a namespace that is removed and created again. It checks them itself.
//
// # Goroutines and locks
//
// Start begins all goroutines, and Close waits for them. Load.mu is a leaf.
package etcdload
