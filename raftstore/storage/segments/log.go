package segments

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Options configure a Log. All fields are required, but a read-only log needs only FS, Dir and Damaged.
type Options struct {
	FS  vfs.FS
	Dir string
	// SegmentBytes is the size from which the next write begins a new segment.
	SegmentBytes int
	// Room reports whether the disk can take a copy of so many bytes, after which Clean frees more.
	Room func(bytes uint64) bool
	// Reclaimable is called after a write that may have left work for Clean. It must not block.
	Reclaimable func()
	// Damaged is called whenever Read or Clean meets a damaged entry.
	Damaged func(EntryID, error)
}

// Log is a directory of segments.
type Log struct {
	opts    Options
	written atomic.Uint64

	// These belong to whoever holds the turn.
	turn     chan struct{}
	writer   frameWriter // of the newest segment; it has no file in a read-only log
	rotateAt int
	failure  error

	// Only the holder of the turn changes index and newest, so it reads them without the mutex.
	mu       sync.Mutex
	index    index
	newest   *segment
	segments map[uint64]*segment
	spares   []uint64 // the numbers of empty segments whose files wait to be reused
}

// segment is a file that may have entries.
type segment struct {
	number  uint64
	path    string
	file    vfs.File // for reading; nil beyond maxOpenSegments
	readers sync.WaitGroup
	damaged atomic.Bool
	size    int64 // of the file, which may be longer than its frames; guarded by Log.mu
}

func (s *segment) close() error {
	if s.file == nil {
		return nil
	}
	return s.file.Close()
}

var errClosed = errors.New("the log is closed")

// inTurn runs a function that writes files, and remembers its failure (SG7).
func (l *Log) inTurn(write func() error) error {
	l.turn <- struct{}{}
	defer func() { <-l.turn }()
	if l.failure != nil {
		return l.failure
	}
	if err := write(); err != nil {
		l.failure = fmt.Errorf("write the segments in %s: %w", l.opts.Dir, err)
	}
	return l.failure
}

// Write appends changes, which Read sees from then on and Sync makes durable. It keeps no reference
// to them. Even without changes it writes a frame, so that the next Sync reaches the disk.
func (l *Log) Write(changes []Change) error {
	return l.inTurn(func() error { return l.write(changes) })
}

func (l *Log) write(changes []Change) error {
	// A start reads all of the newest segment, and may not get past its damage.
	full := l.writer.end >= l.rotateAt || l.newest.damaged.Load()
	if full {
		if err := l.rotate(); err != nil {
			return err
		}
	}
	start := l.writer.end
	slots, err := l.writer.append(changes)
	if err != nil {
		return err
	}
	l.written.Add(uint64(l.writer.end - start))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.newest.size = max(l.newest.size, int64(l.writer.end))
	for i := range changes {
		if !l.index.apply(&changes[i], l.newest.number, slots[i]) {
			return fmt.Errorf("a change has the invalid kind %d", changes[i].Kind)
		}
	}
	if full || slices.ContainsFunc(changes, func(c Change) bool { return c.Kind == DeleteEntries }) {
		l.opts.Reclaimable()
	}
	return nil
}

// Sync makes all earlier writes durable.
func (l *Log) Sync() error { return l.inTurn(l.writer.sync) }

// WrittenBytes returns how much has been appended since the log was opened, including the copies
// that Clean has made.
func (l *Log) WrittenBytes() uint64 { return l.written.Load() }

// Span describes the entries of a group.
type Span struct {
	First, Last uint64
	Entries     uint64 // fewer than there are indexes from First to Last if some are missing
	Bytes       uint64 // an estimate
}

// Contents is everything in a log but the data of its entries.
type Contents struct {
	Records map[string][]byte // the values must not be changed
	Groups  map[uint64]Span   // those that have entries
}

// Contents returns what the log has now.
func (l *Log) Contents() Contents {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := Contents{Records: maps.Clone(l.index.records), Groups: make(map[uint64]Span)}
	for group, e := range l.index.extents() {
		span, found := c.Groups[group]
		if !found {
			span.First = e.first
		}
		span.Last = e.end - 1
		span.Entries += e.count()
		span.Bytes += e.bytes
		c.Groups[group] = span
	}
	return c
}

// Close syncs the log, unless a write has failed, and closes its files. No other call may be running.
func (l *Log) Close() error {
	var err error
	if l.writer.file != nil {
		if l.failure == nil {
			err = l.writer.sync()
		}
		err = errors.Join(err, l.writer.file.Close())
	}
	l.failure = errClosed
	for _, s := range l.segments {
		err = errors.Join(err, s.close())
	}
	return err
}
