package logstore

import (
	"errors"
	"os"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/storage/segments"
)

// This file sends each read and write to the segments, or to Pebble until the logs have been migrated.

// write stores changes without syncing them. Writer only.
func (d *DB) write(changes []segments.Change) error {
	if d.segments != nil {
		if err := d.segments.Write(changes); err != nil {
			return err
		}
	}
	if d.pebble != nil {
		return writePebble(d.pebble, changes)
	}
	return nil
}

// sync makes all earlier writes durable. Writer only.
func (d *DB) sync() error {
	if d.pebble != nil {
		return d.pebble.LogData([]byte{0}, pebble.Sync)
	}
	return d.segments.Sync()
}

// acquirePebble returns nil if the logs are in segments. Otherwise the caller must call
// pebbleReaders.Done.
func (d *DB) acquirePebble() *pebble.DB {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pebble != nil {
		d.pebbleReaders.Add(1)
	}
	return d.pebble
}

func (d *DB) read(group, index uint64) (segments.Change, error) {
	if p := d.acquirePebble(); p != nil {
		defer d.pebbleReaders.Done()
		return readPebble(p, group, index)
	}
	return d.segments.Read(group, index)
}

// readEntry returns segments.ErrNotFound for an entry that is not stored.
func (d *DB) readEntry(group, index uint64) (raft.Log, error) {
	c, err := d.read(group, index)
	if err != nil {
		return raft.Log{}, d.explain(err)
	}
	l, err := decodeEntry(c.Head, index) // an entry from Pebble has its data there too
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
	m, dir := new(pebble.Metrics), segmentsName
	if p := d.acquirePebble(); p != nil {
		defer d.pebbleReaders.Done()
		m, dir = p.Metrics(), databaseName
	} else {
		m.WAL.BytesWritten = d.segments.WrittenBytes()
	}
	// Pebble has its newest file as it was when it was opened, and neither it nor the segments know
	// of the blocks that are reserved ahead of the writes.
	bytes, err := d.logFiles(d.path(dir))
	if err != nil { // the next look will tell
		bytes = max(m.WAL.PhysicalSize, m.WAL.Size) + m.WAL.ObsoletePhysicalSize
	}
	m.WAL.PhysicalSize, m.WAL.ObsoletePhysicalSize = bytes, 0
	return m, true
}

// logFiles is what the write-ahead logs or segments in a directory take on disk, the ones that are kept to
// be written over included.
func (d *DB) logFiles(dir string) (bytes uint64, err error) {
	fs := d.opts.FS
	names, err := fs.List(dir)
	if err != nil {
		return 0, err
	}
	for _, name := range names {
		if !isLog(name) {
			continue
		}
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
