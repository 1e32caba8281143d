// Package members serves etcd's Cluster and Maintenance services. Every node is a member of every namespace,
// since any node takes any request, and the leader is that of the namespace's shard.
//
// The package starts no goroutines.
package members
