// Package scale lets a cluster of real processes grow, shrink, heal and split its shards
// under load, and checks what clients saw of it: no acknowledged write is lost or counted
// twice, no call fails, every key has one shard, and no replica is missing or left over.
//
// It takes minutes: make scale-demo runs it, with the records of FILE if one is named. KEEP names a
// directory for the nodes' files and logs, with a list of the calls that took long: when, how long,
// which shard, how many attempts. With UPGRADE=1 the first release forms and fills the cluster.
package scale
