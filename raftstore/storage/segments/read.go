package segments

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// ErrNotFound is the error for an entry that was never stored or has been deleted.
var ErrNotFound = errors.New("the entry is not stored")

// DamageError says that a file has lost or changed what had been synced.
type DamageError struct {
	Path   string
	Detail string
}

// Error names the file and the damage.
func (e *DamageError) Error() string { return fmt.Sprintf("%s is damaged: %s", e.Path, e.Detail) }

func damaged(path, format string, args ...any) error {
	return &DamageError{Path: path, Detail: fmt.Sprintf(format, args...)}
}

func isDamage(err error) bool {
	_, is := errors.AsType[*DamageError](err)
	return is
}

// EntryID names an entry.
type EntryID struct{ Group, Index uint64 }

// place is where an entry is.
type place struct {
	segment  *segment
	file     vfs.File
	fileSize int64
	slot     slot  // in the newest segment
	slotAt   int64 // in a sealed one, whose seal has the slot at this offset
}

// Read returns the change that has stored an entry. Its parts belong to the caller. A [DamageError]
// concerns only this entry.
func (l *Log) Read(group, index uint64) (Change, error) {
	p, found := l.acquire(group, index)
	if !found {
		return Change{}, ErrNotFound
	}
	c, err := p.readEntry(l.opts.FS, group, index)
	p.segment.readers.Done()
	if isDamage(err) {
		p.segment.damaged.Store(true)
	} else if err == nil && len(c.Head)+len(c.Body) == 0 { // see copyForward
		err = damaged(p.segment.path, "entry %d of group %d was lost in an earlier segment", index, group)
	}
	if isDamage(err) {
		l.opts.Damaged(EntryID{group, index}, err)
	}
	return c, err
}

func (p place) readEntry(fs vfs.FS, group, index uint64) (Change, error) {
	b, err := p.read(fs)
	if err != nil {
		return Change{}, err
	}
	c, _, ok := cutChange(b)
	if !ok || c.Kind != PutEntry || c.Group != group || c.Index != index {
		return Change{}, damaged(p.segment.path, "entry %d of group %d does not match its checksum", index, group)
	}
	return c, nil
}

// acquire finds an entry, and adds the caller to the readers of its segment (SG5).
func (l *Log) acquire(group, index uint64) (_ place, found bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.index.find(group, index)
	if e == nil {
		return place{}, false
	}
	s := l.segments[e.segment]
	s.readers.Add(1)
	p := place{segment: s, file: s.file, fileSize: s.size}
	if e.slots != nil {
		p.slot = e.slots[index-e.first]
	} else {
		p.slotAt = int64(e.table + (index-e.first)*slotBytes)
	}
	return p, true
}

func (p place) read(fs vfs.FS) (_ []byte, err error) {
	if p.file == nil {
		if p.file, err = fs.Open(p.segment.path); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, p.file.Close()) }()
	}
	if p.slotAt != 0 {
		b, err := p.readAt(p.slotAt, slotBytes)
		if err != nil {
			return nil, err
		}
		p.slot = slot{offset: binary.BigEndian.Uint32(b), length: binary.BigEndian.Uint32(b[4:])}
	}
	return p.readAt(int64(p.slot.offset), int64(p.slot.length))
}

func (p place) readAt(offset, length int64) ([]byte, error) {
	if offset+length <= p.fileSize { // a damaged slot must not cause a huge allocation
		b := make([]byte, length)
		n, err := p.file.ReadAt(b, offset)
		if n == len(b) {
			return b, nil
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("read %s: %w", p.segment.path, err)
		}
	}
	return nil, damaged(p.segment.path, "it should have %d bytes at offset %d, but ends earlier", length, offset)
}
