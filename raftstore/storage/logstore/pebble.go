package logstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/dbformat"
	"github.com/ringfort/ringfort/raftstore/storage/segments"
)

// This file reads the logs that earlier releases have left in Pebble. It changes none of their files.

// loadPebble loads the old database, and returns its contents. Without a high-water mark there may be
// none, or one whose creation was interrupted. The contents are then those of a new database.
func (d *DB) loadPebble(logger pebble.Logger, marked bool) (segments.Contents, error) {
	c := segments.Contents{Records: make(map[string][]byte), Groups: make(map[uint64]segments.Span)}
	err := d.openPebble(logger)
	if err == nil && d.pebble != nil {
		err = readContents(d.pebble, c)
	}
	if pebble.IsCorruptionError(err) {
		return c, corrupt(d.opts.Dir, &CorruptError{Detail: err.Error()})
	}
	if err != nil {
		return c, fmt.Errorf("logstore: read %s: %w", d.path(databaseName), err)
	}
	if marked && d.pebble == nil {
		return c, corrupt(d.opts.Dir, &CorruptError{Detail: "the database that its high-water mark names is missing"})
	}
	if !marked && len(c.Records) == 0 {
		c.Records[string(formatKey)] = binary.BigEndian.AppendUint32(nil, storeFormat)
	}
	return c, d.load(c)
}

// openPebble leaves d.pebble nil if there is no database.
func (d *DB) openPebble(logger pebble.Logger) (err error) {
	fs, path := d.opts.FS, d.path(databaseName)
	if _, err := fs.Stat(path); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := dbformat.Check(fs, path); err != nil {
		return err
	}
	d.pebble, err = pebble.Open(path, &pebble.Options{
		FS: fs, ReadOnly: true, Logger: logger, MaxOpenFiles: maxOpenTables,
		EventListener: &pebble.EventListener{DataCorruption: func(pebble.DataCorruptionInfo) {}}, // the read returns the error
	})
	if errors.Is(err, pebble.ErrDBDoesNotExist) {
		return nil
	}
	return err
}

// maxOpenTables is small, because the old logs are read in order.
const maxOpenTables = 64

// readPebble returns the whole entry as the head of a change.
func readPebble(db *pebble.DB, group, index uint64) (segments.Change, error) {
	value, closer, err := db.Get(entryKey(group, index))
	if errors.Is(err, pebble.ErrNotFound) {
		return segments.Change{}, segments.ErrNotFound
	}
	if err != nil {
		return segments.Change{}, err
	}
	c := segments.Change{Kind: segments.PutEntry, Group: group, Index: index, Head: bytes.Clone(value)}
	return c, closer.Close()
}

// readContents adds all records to c, and counts the entries of each log.
func readContents(db *pebble.DB, c segments.Contents) error {
	it, err := db.NewIter(nil)
	if err != nil {
		return err
	}
	for ok := it.First(); ok; ok = it.Next() {
		value, err := it.ValueAndErr()
		if err != nil {
			return errors.Join(err, it.Close())
		}
		key, known := parseKey(it.Key())
		if !known || key.kind != kindEntry {
			c.Records[string(it.Key())] = bytes.Clone(value)
			continue
		}
		span := c.Groups[key.group]
		if span.Entries == 0 {
			span.First = key.index
		}
		span.Last = key.index
		span.Entries++
		span.Bytes += uint64(len(value))
		c.Groups[key.group] = span
	}
	return it.Close()
}
