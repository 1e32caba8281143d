package pebblefix

import (
	"bufio"
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// RoomyDisk is the size from which a disk's reserve has room for larger tables and compactions.
	RoomyDisk = 16 << 30

	// DefaultTableBytes is Pebble's size of a table in level 0. It doubles with each level.
	DefaultTableBytes = 2 << 20
	roomyTableBytes   = 8 << 20
)

// EnlargeTables raises the size of the tables in the first levels, if the disk is roomy. Each table
// costs a file, a sync and new buffers, and by default holds only a few large values (docs/design/storage.md).
func EnlargeTables(o *pebble.Options, diskBytes uint64) {
	if diskBytes < RoomyDisk {
		return
	}
	for level := range o.TargetFileSizes {
		o.TargetFileSizes[level] = max(int64(DefaultTableBytes)<<level, roomyTableBytes)
	}
}

// tableBuffer is what is written of a table at once.
const tableBuffer = 128 << 10

// BufferTables has tables written in large pieces. Pebble writes 4 KiB at a time, and the system
// calls for that are a quarter of a compaction.
func BufferTables(fs vfs.FS) vfs.FS { return bufferingFS{fs} }

type bufferingFS struct{ vfs.FS }

// Create implements vfs.FS.
func (fs bufferingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return f, err
	}
	return bufferedTable{f, bufio.NewWriterSize(f, tableBuffer)}, nil
}

// bufferedTable is only appended to. After a write that failed, all writes and syncs do.
type bufferedTable struct {
	vfs.File
	buffer *bufio.Writer
}

// Write implements vfs.File.
func (f bufferedTable) Write(p []byte) (int, error) { return f.buffer.Write(p) }

// Sync implements vfs.File.
func (f bufferedTable) Sync() error { return f.sync(f.File.Sync) }

// SyncData implements vfs.File.
func (f bufferedTable) SyncData() error { return f.sync(f.File.SyncData) }

// SyncTo implements vfs.File.
func (f bufferedTable) SyncTo(length int64) (fullSync bool, err error) {
	if err := f.buffer.Flush(); err != nil {
		return false, err
	}
	return f.File.SyncTo(length)
}

func (f bufferedTable) sync(do func() error) error {
	if err := f.buffer.Flush(); err != nil {
		return err
	}
	return do()
}

// Close implements vfs.File.
func (f bufferedTable) Close() error { return errors.Join(f.buffer.Flush(), f.File.Close()) }
