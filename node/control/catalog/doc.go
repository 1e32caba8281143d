// Package catalog reads and writes the cluster's metadata in the system shard: the shard map, the
// counters for ids, the unfinished merge and the event log. Package registry defines their encoding.
//
// A [Catalog] wraps the local replica of the system shard. Writes and linearizable reads succeed
// only on its leader. Since the leadership can change at any time, writes that depend on an earlier
// read are conditional.
package catalog
