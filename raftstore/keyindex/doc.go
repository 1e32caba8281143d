// Package keyindex keeps a node's keys in key order, so that a scan need not merge the slots.
//
// The index is local, derived state in the state database, above all slots. An entry names only a
// key, whose slot is computed, so splits and merges do not touch it. It is not part of snapshots,
// backups or the hashes that replicas compare, and the system shard is not indexed.
//
// # Invariant
//
// IX1: in every state that an iterator or a crash can see, each data key of a covered slot has an
// entry. There may be extra entries, so a reader looks up the data key of each entry.
package keyindex
