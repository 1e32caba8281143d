// Package registry says how the cluster's own truth is kept in the system shard:
// which keys there are, how their values are encoded, and how a shard map comes
// out of them. These are the main keys. The others, such as those of jobs, moves and
// events, are declared beside their encodings.
//
//	cluster        how the cluster was formed, and its current replication factor
//	node/<id>      a member node and its addresses
//	shard/<id>     a shard's record, as last indexed
//	recovery/<id>  from which replica a shard was recovered: its record then
//	fence/<id>     a lost shard that was recreated
//	copysets       the sets of nodes, and the data shards that belong on each
//	setting/<name> a cluster setting, in the syntax of its flag
//	level          what the cluster speaks, as a number; without it the first level
//
// It holds only pure functions: who reads and writes the shard is the caller's
// business. Keys that this version does not know are ignored, since a later one
// may have put them there.
//
// Invariants:
//
//   - REG1: the map's epoch is the highest version among its keys, so it rises
//     with every change and is the same on every replica that applied it.
//   - REG2: FirstEntries depends on the plan alone. Whichever leader finishes a
//     formation writes the same entries, however often.
//   - REG3: the cluster entry is the last one written, and without it there is
//     no map.
package registry
