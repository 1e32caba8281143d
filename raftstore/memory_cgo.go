//go:build cgo

package raftstore

import "github.com/ringfort/ringfort/raftstore/storage/statedb"

// OffHeapBytes is how much memory a store may hold outside the Go heap. With cgo, Pebble
// allocates the block cache and memtables of the state database with malloc.
func (o Options) OffHeapBytes() int64 {
	o = o.withDefaults()
	return o.CacheBytes + statedb.StopMemTables*int64(o.MemTableBytes)
}
