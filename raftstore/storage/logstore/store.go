package logstore

import (
	"errors"
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/storage/segments"
)

// This file reads and measures the files that have the logs.

func (d *DB) read(group, index uint64) (segments.Change, error) {
	if d.pebble != nil {
		return readPebble(d.pebble, group, index)
	}
	return d.segments.Read(group, index)
}

// readEntry returns segments.ErrNotFound for an entry that is not stored.
func (d *DB) readEntry(group, index uint64) (raft.Log, error) {
	c, err := d.read(group, index)
	if IsDamagedEntry(err) {
		return raft.Log{}, damagedEntry(group, err)
	}
	if err != nil {
		return raft.Log{}, err
	}
	l, err := decodeEntry(c.Head, index) // a converted entry has its data there too
	if len(c.Body) > 0 {
		l.Data = c.Body
	}
	return l, err
}

func (d *DB) closeStores() (err error) {
	if d.segments != nil {
		err = d.segments.Close()
	}
	if d.pebble != nil {
		err = errors.Join(err, d.pebble.Close())
	}
	return err
}

// Metrics describe the database in Pebble's terms, in which segments are a write-ahead log without
// tables. It returns false when the database is dead or closed, and may wait for the disk.
func (d *DB) Metrics() (*pebble.Metrics, bool) {
	if d.enter() != nil {
		return nil, false
	}
	defer d.users.Done()
	m := new(pebble.Metrics)
	m.WAL.BytesWritten = d.segments.WrittenBytes()
	// The segments do not know of the blocks that are reserved ahead of the writes.
	m.WAL.PhysicalSize, _ = d.logFiles(d.path(segmentsName)) // after an error, the next look will tell
	return m, true
}

// logFiles is what the segments in a directory take on disk, the ones that are kept to
// be written over included.
func (d *DB) logFiles(dir string) (bytes uint64, err error) {
	fs := d.opts.FS
	names, err := fs.List(dir)
	if err != nil {
		return 0, err
	}
	for _, name := range names {
		info, err := fs.Stat(fs.PathJoin(dir, name))
		if errors.Is(err, os.ErrNotExist) {
			continue // removed meanwhile
		}
		if err != nil {
			return 0, err
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok {
			bytes += uint64(stat.Blocks) * 512 // always of that size
		} else {
			bytes += uint64(info.Size()) // in memory
		}
	}
	return bytes, nil
}
