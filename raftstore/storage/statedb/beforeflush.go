package statedb

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// flushCategory is Pebble's name for what a flush writes.
const flushCategory vfs.DiskWriteCategory = "pebble-memtable-flush"

// beforeFlushFS calls a function before each flush creates its first table. The memtables of the flush
// take no more batches by then, and Pebble holds no lock, as it does for its FlushBegin event.
type beforeFlushFS struct {
	vfs.FS
	call  func()
	begun atomic.Bool
}

func (fs *beforeFlushFS) flushBegan(pebble.FlushInfo) { fs.begun.Store(true) }

// Create implements vfs.FS.
func (fs *beforeFlushFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if category == flushCategory && fs.call != nil && fs.begun.Swap(false) {
		fs.call()
	}
	return fs.FS.Create(name, category)
}
