package logstore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/raftstore/storage/segments"
)

// Below cluster version 9 the logs are in Pebble, so that a node can go back to the last release.
// This file translates between Pebble's keys and the changes of package segments.

// initializePebble writes the format into a new database.
func (d *DB) initializePebble() error {
	_, closer, err := d.pebble.Get(formatKey)
	if err == nil {
		return closer.Close()
	}
	if !errors.Is(err, pebble.ErrNotFound) {
		return fmt.Errorf("logstore: read format: %w", err)
	}
	if err := d.pebble.Set(formatKey, binary.BigEndian.AppendUint32(nil, storeFormat), pebble.Sync); err != nil {
		return fmt.Errorf("logstore: write format: %w", err)
	}
	// The first WAL of a new database is made before the format is raised and
	// cannot tell damage from its end. A flush goes on to the second.
	if err := d.pebble.Flush(); err != nil {
		return fmt.Errorf("logstore: flush new database: %w", err)
	}
	if !d.alive() {
		return d.unanswered() // Pebble told its logger only
	}
	return nil
}

func writePebble(db *pebble.DB, changes []segments.Change) (err error) {
	size := 128
	for _, c := range changes {
		size += 2*entryKeyLen + len(c.Head) + len(c.Body)
	}
	b := db.NewBatchWithSize(size)
	for _, c := range changes {
		switch c.Kind {
		case segments.PutEntry:
			op := b.SetDeferred(entryKeyLen, len(c.Head)+len(c.Body))
			putEntryKey(op.Key, c.Group, c.Index)
			copy(op.Value, c.Head)
			copy(op.Value[len(c.Head):], c.Body)
			err = op.Finish()
		case segments.DeleteEntries:
			err = b.DeleteRange(entryKey(c.Group, c.Index), entryKey(c.Group, c.End), nil)
		case segments.SetRecord:
			err = b.Set(c.Head, c.Body, nil)
		case segments.DeleteRecord:
			err = b.Delete(c.Head, nil)
		}
		if err != nil {
			return err
		}
	}
	if err := db.Apply(b, pebble.NoSync); err != nil {
		return err
	}
	return b.Close()
}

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

func (d *DB) loadPebble() error {
	c, err := pebbleContents(d.pebble)
	if err != nil {
		return err
	}
	// Pebble estimates only tables, but a database that opens has flushed its write-ahead log.
	for group, span := range c.Groups {
		if span.Bytes, err = d.pebble.EstimateDiskUsage(entryKey(group, span.First), entryKey(group, span.Last)); err != nil {
			return fmt.Errorf("logstore: group %d: estimate size: %w", group, err)
		}
		c.Groups[group] = span
	}
	return d.load(c)
}

// pebbleContents reads all records and the ends of each log, with a few seeks for each group. It
// assumes that no entry is missing in between, and leaves out the sizes.
func pebbleContents(db *pebble.DB) (segments.Contents, error) {
	c := segments.Contents{Records: make(map[string][]byte), Groups: make(map[uint64]segments.Span)}
	it, err := db.NewIter(nil)
	if err != nil {
		return c, fmt.Errorf("logstore: read records: %w", err)
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		if first, known := parseKey(it.Key()); known && first.kind == kindEntry {
			if !it.SeekLT(groupEnd(first.group)) {
				break
			}
			if last, known := parseKey(it.Key()); known && last.kind == kindEntry {
				c.Groups[first.group] = segments.Span{First: first.index, Last: last.index, Entries: last.index - first.index + 1}
				continue
			}
		}
		var value []byte
		value, err = it.ValueAndErr()
		c.Records[string(it.Key())] = bytes.Clone(value)
	}
	if err = errors.Join(err, it.Close()); err != nil {
		return c, fmt.Errorf("logstore: read records: %w", err)
	}
	return c, nil
}
