package segments

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// This file ends one segment and begins the next. Its functions need the turn.

const (
	suffix = ".log"
	// unfinishedName is the name of a segment until its checkpoint is durable (SG2).
	unfinishedName = "next" + suffix

	writeCategory vfs.DiskWriteCategory = "raft-log"

	// maxOpenSegments bounds the descriptors that a long log takes. The files of further segments are
	// opened for each read.
	maxOpenSegments = 64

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
	next, err := l.openNext()
	if err != nil {
		return err
	}
	return l.rotateTo(next)
}

func (l *Log) rotateTo(next nextFiles) error {
	if err := l.seal(); err != nil {
		return errors.Join(err, next.close())
	}
	return l.begin(l.newest.number+1, next)
}

// nextFiles are the descriptors that a new segment needs. They are opened before anything is written,
// so that a lack of descriptors or inodes leaves the log as it was.
type nextFiles struct{ writer, reader, dir vfs.File }

func (l *Log) openNext() (next nextFiles, err error) {
	path := l.opts.FS.PathJoin(l.opts.Dir, unfinishedName)
	next.dir, err = l.opts.FS.OpenDir(l.opts.Dir)
	if err != nil {
		return nextFiles{}, err
	}
	writer, err := l.createOrReuse(path)
	if err != nil {
		return nextFiles{}, errors.Join(err, next.close())
	}
	next.writer = writer
	reader, err := l.opts.FS.Open(path)
	if err != nil {
		return nextFiles{}, errors.Join(err, next.close())
	}
	next.reader = reader
	return next, nil
}

func (n nextFiles) close() (err error) {
	for _, file := range []vfs.File{n.writer, n.reader, n.dir} {
		if file != nil {
			err = errors.Join(err, file.Close())
		}
	}
	return err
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

// begin writes the checkpoint of a segment, and makes it the newest. It takes over the files.
func (l *Log) begin(number uint64, next nextFiles) error {
	l.writer = frameWriter{file: next.writer, out: next.writer, buffer: l.writer.buffer}
	rand.Read(l.writer.salt[:])
	if err := errors.Join(l.writeCheckpoint(number, next.dir), next.dir.Close()); err != nil {
		return errors.Join(err, next.reader.Close())
	}
	l.rotateAt = max(l.opts.SegmentBytes, checkpointShare*l.writer.end)
	s, err := l.newSegment(number, next.reader)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.newest = s
	l.segments[number] = s
	return nil
}

func (l *Log) writeCheckpoint(number uint64, dir vfs.File) error {
	checkpoint := append([]Change{{Kind: beginSegment, Index: number}}, l.index.checkpoint()...)
	if _, err := l.writer.append(checkpoint); err != nil {
		return err
	}
	if err := l.writer.sync(); err != nil {
		return err
	}
	if err := l.opts.FS.Rename(l.opts.FS.PathJoin(l.opts.Dir, unfinishedName), l.path(number)); err != nil {
		return err
	}
	return dir.Sync()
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

// newSegment takes over a file that is open for reading.
func (l *Log) newSegment(number uint64, file vfs.File) (*segment, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	s := &segment{number: number, path: l.path(number), size: info.Size()}
	l.mu.Lock()
	many := len(l.segments) >= maxOpenSegments
	l.mu.Unlock()
	if many {
		return s, file.Close()
	}
	s.file = file
	return s, nil
}
