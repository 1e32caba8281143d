package segments

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/durable"
)

// This file ends one segment and begins the next. Its functions need the turn.

const (
	suffix = ".log"
	// unfinishedName is the name of a segment until its checkpoint is durable (SG2).
	unfinishedName = "next" + suffix

	writeCategory vfs.DiskWriteCategory = "raft-log"

	// checkpointShare makes a segment at least this many times as long as its checkpoint, so that
	// many records or groups cannot make checkpoints the larger part of what is written.
	checkpointShare = 8
)

func (l *Log) path(number uint64) string {
	return l.opts.FS.PathJoin(l.opts.Dir, fmt.Sprintf("%08d%s", number, suffix))
}

func parseName(name string) (number uint64, ok bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	number, err := strconv.ParseUint(digits, 10, 64)
	return number, ok && err == nil
}

func (l *Log) rotate() error {
	if err := l.seal(); err != nil {
		return err
	}
	return l.begin(l.newest.number + 1)
}

// seal moves the slots of the newest segment from memory to the end of its file.
func (l *Log) seal() error {
	var table []byte
	var sealed []*extent
	for _, e := range l.index.extents() {
		if e.segment != l.newest.number {
			continue
		}
		sealed = append(sealed, e)
		for _, s := range e.slots {
			table = binary.BigEndian.AppendUint32(table, s.offset)
			table = binary.BigEndian.AppendUint32(table, s.length)
		}
	}
	slots, err := l.writer.append([]Change{{Kind: sealSegment, Body: table}})
	if err != nil {
		return err
	}
	if err := l.writer.sync(); err != nil {
		return err
	}
	at := uint64(slots[0].offset+slots[0].length) - checksumBytes - uint64(len(table))
	l.mu.Lock()
	l.newest.size = max(l.newest.size, int64(l.writer.end))
	for _, e := range sealed {
		e.slots, e.table = nil, at
		at += e.count() * slotBytes
	}
	l.mu.Unlock()
	file := l.writer.file
	l.writer.file = nil
	return file.Close()
}

// begin creates a segment with a checkpoint, and makes it the newest.
func (l *Log) begin(number uint64) error {
	fs := l.opts.FS
	unfinished := fs.PathJoin(l.opts.Dir, unfinishedName)
	file, err := l.createOrReuse(unfinished)
	if err != nil {
		return err
	}
	l.writer = frameWriter{file: file, out: file, buffer: l.writer.buffer}
	rand.Read(l.writer.salt[:])
	checkpoint := append([]Change{{Kind: beginSegment, Index: number}}, l.index.checkpoint()...)
	if _, err := l.writer.append(checkpoint); err != nil {
		return err
	}
	if err := l.writer.sync(); err != nil {
		return err
	}
	if err := fs.Rename(unfinished, l.path(number)); err != nil {
		return err
	}
	if err := durable.SyncDir(fs, l.opts.Dir); err != nil {
		return err
	}
	s, err := l.openSegment(number)
	if err != nil {
		return err
	}
	l.rotateAt = max(l.opts.SegmentBytes, checkpointShare*l.writer.end)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.newest = s
	l.segments[number] = s
	return nil
}

// createOrReuse prefers a spare file, because a sync of blocks that exist writes no metadata.
func (l *Log) createOrReuse(path string) (vfs.File, error) {
	fs := l.opts.FS
	if spare := l.takeSpares(1); len(spare) > 0 {
		if err := fs.Rename(l.path(spare[0]), path); err != nil {
			return nil, err
		}
		return fs.OpenReadWrite(path, writeCategory)
	}
	file, err := fs.Create(path, writeCategory)
	if err != nil {
		return nil, err
	}
	// Not every file system can reserve space, and the writes report it if there is none.
	_ = file.Preallocate(0, int64(l.opts.SegmentBytes))
	return file, nil
}

func (l *Log) openSegment(number uint64) (*segment, error) {
	path := l.path(number)
	file, err := l.opts.FS.Open(path)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &segment{number: number, path: path, file: file, size: info.Size()}, nil
}
