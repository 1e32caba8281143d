package segments

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/ringfort/ringfort/internal/durable"
)

// ErrFormat is the error for a segment that has valid checksums, but changes that this version does
// not know.
var ErrFormat = errors.New("the segment has a format that this version does not support")

func newLog(o Options) *Log {
	return &Log{opts: o, turn: make(chan struct{}, 1), index: newIndex(), segments: make(map[uint64]*segment)}
}

// Create makes an empty log. Its directory must not exist.
func Create(o Options) (*Log, error) {
	if err := durable.MakeDir(o.FS, o.Dir, 0o700); err != nil {
		return nil, err
	}
	l := newLog(o)
	next, err := l.openNext()
	if err != nil {
		return nil, err
	}
	if err := l.inTurn(func() error { return l.begin(1, next) }); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// Recovered is a log that has been read, but whose files have not been changed. Its owner can check
// the contents, and refuse them without having destroyed any evidence. It must not write before Resume.
type Recovered struct {
	*Log
	// Flipped lists the entries in which the start has found a flipped bit. Some may have been deleted since.
	Flipped []EntryID

	salt    salt
	durable int      // how much of the newest segment is known to have been synced
	tail    []byte   // the valid frames after that
	unused  []uint64 // the segments without entries
}

// Recover reads an existing log. It returns a [DamageError] if the log has lost what had been synced.
func Recover(o Options) (*Recovered, error) {
	r := &Recovered{Log: newLog(o)}
	if err := r.load(); err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// Exist reports whether a directory has any segment. A log whose creation was interrupted may have none.
func Exist(o Options) (bool, error) {
	numbers, err := list(o)
	return len(numbers) > 0, err
}

func list(o Options) (numbers []uint64, err error) {
	names, err := o.FS.List(o.Dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	for _, name := range names {
		if number, ok := parseName(name); ok {
			numbers = append(numbers, number)
		}
	}
	return numbers, nil
}

func (r *Recovered) load() error {
	numbers, err := list(r.opts)
	if err != nil {
		return err
	}
	if len(numbers) == 0 {
		return damaged(r.opts.Dir, "all segments are missing")
	}
	r.newest, err = r.openSegment(slices.Max(numbers))
	if err != nil {
		return err
	}
	r.segments[r.newest.number] = r.newest
	if err := r.replay(); err != nil {
		return err
	}
	for _, e := range r.index.extents() {
		if r.segments[e.segment] != nil {
			continue
		}
		s, err := r.openSegment(e.segment)
		if errors.Is(err, os.ErrNotExist) {
			return damaged(r.opts.Dir, "the segment %s is missing", r.path(e.segment))
		}
		if err != nil {
			return err
		}
		r.segments[e.segment] = s
	}
	r.unused = slices.DeleteFunc(numbers, func(number uint64) bool { return r.segments[number] != nil })
	return nil
}

func (r *Recovered) openSegment(number uint64) (*segment, error) {
	file, err := r.opts.FS.Open(r.path(number))
	if err != nil {
		return nil, err
	}
	return r.newSegment(number, file)
}

// replay builds the index from the newest segment, up to its seal or its first invalid frame.
func (r *Recovered) replay() error {
	s := r.newest
	if s.size < saltBytes || s.size > maxFileBytes {
		return damaged(s.path, "it has %d bytes", s.size)
	}
	file, err := place{segment: s, file: s.file, fileSize: s.size}.readAt(0, s.size)
	if err != nil {
		return err
	}
	r.salt = salt(file)
	end := 0
	for {
		f, ok := frameAt(file, end, r.salt)
		if !ok && (end == 0 || wasDurable(file, end, r.salt)) {
			var hit []EntryID
			if f, hit, ok = identify(file, end, r.salt); !ok || end == 0 {
				return damaged(s.path, "the frame at offset %d was synced, but is invalid now", end)
			}
			r.Flipped = append(r.Flipped, hit...)
		}
		if !ok || len(f.changes) > 0 && Kind(f.changes[0]) == sealSegment {
			break
		}
		if err := r.replayFrame(f.changes, end+headerBytes); err != nil {
			return err
		}
		r.durable = f.durable
		if end == 0 {
			r.durable = f.end // SG2
		}
		end = f.end
	}
	r.tail = slices.Clone(file[r.durable:end])
	return nil
}

func (r *Recovered) replayFrame(changes []byte, offset int) error {
	s := r.newest
	for len(changes) > 0 {
		c, size, ok := cutChange(changes)
		switch {
		case ok && c.Kind == beginSegment && c.Index != s.number:
			return damaged(s.path, "it has the contents of segment %d", c.Index)
		case ok && c.Kind != beginSegment:
			ok = r.index.apply(&c, s.number, slot{offset: uint32(offset), length: uint32(size)})
		}
		if !ok {
			return fmt.Errorf("%s at offset %d: %w", s.path, offset, ErrFormat)
		}
		changes = changes[size:]
		offset += size
	}
	return nil
}

// Resume makes what was recovered durable, and prepares the log for writing (SG6).
func (r *Recovered) Resume() error {
	return r.inTurn(func() error {
		if err := r.resumeNewest(); err != nil {
			return err
		}
		if err := r.remove(r.unused); err != nil {
			return err
		}
		r.opts.Reclaimable()
		return r.rotate()
	})
}

func (r *Recovered) resumeNewest() error {
	file, err := r.opts.FS.OpenReadWrite(r.newest.path, writeCategory)
	if err != nil {
		return err
	}
	out := io.NewOffsetWriter(file, int64(r.durable))
	r.writer = frameWriter{file: file, out: out, salt: r.salt, durable: r.durable, end: r.durable + len(r.tail)}
	if _, err := out.Write(r.tail); err != nil {
		return err
	}
	r.tail = nil
	if err := r.writer.sync(); err != nil {
		return err
	}
	// The last process may have ended between naming the segment and syncing that.
	return durable.SyncDir(r.opts.FS, r.opts.Dir)
}
