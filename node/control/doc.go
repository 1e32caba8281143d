// Package control connects packages controller and recovery to a running cluster.
//
// [Observer] and [Shards] are how the controller sees and changes the cluster. [Operations] serves the
// operator's calls that move, split, merge and repair shards, or drain and remove nodes. [Recreator]
// replaces a shard that has lost all its replicas. Before a destructive call, both check that no peer
// contradicts this node's view of the cluster.
package control
