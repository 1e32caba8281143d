// Package maps keeps a node's copy of the shard map current.
//
// A [Holder] has the newest map that the node has seen. It accepts only a newer map of the node's own
// cluster (N2), and every request reads it without a lock.
//
// A [Syncer] feeds the holder from three sources: the local replica of the system shard, the node
// that has changed the map, and a peer that it asks periodically or when gossip shows a newer epoch.
// The access table travels with the map. The syncer also saves each map for the next start.
package maps
