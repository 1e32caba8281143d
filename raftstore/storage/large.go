package storage

import "github.com/ringfort/ringfort/raftstore/storage/statedb"

const (
	// largeCache has room for all the large memtables that there can be.
	largeCache = statedb.StopMemTables * statedb.LargeMemTable
	// largeReserve is the free space that a low disk needs to flush those, and to compact level 0
	// into the base level.
	largeReserve = 4 * statedb.LargeBaseLevel
	largeDisk    = 128 << 30
)

// EnlargeMemTables switches to statedb.LargeMemTable if the cache and the disk have room for that, and
// reports whether they have. The additional memory comes out of the block cache, so the node's
// maximum stays the same. It may be called between OpenDisk and OpenDatabases.
func (e *Engine) EnlargeMemTables() bool {
	disk := e.space.Status()
	e.large = e.opts.CacheBytes >= largeCache && disk.Total >= largeDisk && disk.LowAt >= largeReserve
	return e.large
}

// MemTableBytes returns the size of a state memtable, which OpenDisk reduces on a small disk.
func (e *Engine) MemTableBytes() uint64 {
	if e.large {
		return statedb.LargeMemTable
	}
	return e.opts.MemTableBytes
}
