package logstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/bounded"
	"github.com/ringfort/ringfort/internal/durable"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
)

// highWaterMark is what a group's log has durably reached (L3). The term of the last
// entry is part of it: without it a log that lost a truncation and what came
// after could still be long enough.
type highWaterMark struct {
	last, lastTerm uint64
	term           uint64
	voteTerm       uint64
	// floor: the log's boundary has been there, or an ingest marker says that it
	// will be. A database without either holds entries that nobody may send.
	floor uint64
}

// highWaterFile is what the file says.
type highWaterFile struct {
	members uint64 // members.weight
	marks   map[uint64]highWaterMark
	// migrated says that the logs are in segments. It is stored as the file's format, so that the
	// releases that know only Pebble refuse the directory (LS4).
	migrated bool
}

func (f highWaterFile) clone() highWaterFile {
	return highWaterFile{f.members, maps.Clone(f.marks), f.migrated}
}

// highWaterWriter writes the file of all groups' marks. It may lag behind the database,
// never run ahead of it: note follows a sync, and what takes something back
// lowers the mark first.
//
//	magic 4 | format u8 | members u64 | groups u32 |
//	groups × (group, last, lastTerm, term, voteTerm, floor u64) | crc32c u32
type highWaterWriter struct {
	fs     vfs.FS
	dir    string
	points *failpoint.Set
	// turn is held while the file is written. A channel and not a mutex, since
	// the writer waits for it while the disk works.
	turn    chan struct{}
	written highWaterFile // what the file says; owned by who has the turn
	changed chan struct{} // 1: something was noted since the last write

	mu    sync.Mutex
	noted highWaterFile
}

const (
	highWaterFormat  byte = 2
	migratedFormat   byte = 3
	highWaterHeader       = 4 + 1 + 8 + 4
	highWaterGroup        = 6 * 8
	highWaterTrailer      = 4
)

var (
	highWaterMagic = [4]byte{'R', 'F', 'H', 'W'}
	castagnoli     = crc32.MakeTable(crc32.Castagnoli)
)

func newHighWater(fs vfs.FS, dir string, file highWaterFile, points *failpoint.Set) *highWaterWriter {
	if file.marks == nil {
		file.marks = make(map[uint64]highWaterMark) // a new database
	}
	return &highWaterWriter{
		fs: fs, dir: dir, points: points, written: file.clone(), noted: file.clone(),
		turn: make(chan struct{}, 1), changed: make(chan struct{}, 1),
	}
}

// note raises a group's mark to its published state. Only what is synced may be
// noted.
func (h *highWaterWriter) note(g *Group) {
	h.mu.Lock()
	h.noted.marks[g.id] = g.state.highWaterMark()
	h.mu.Unlock()
	h.notify()
}

// noteMembers raises the count of retired and quarantined replicas.
func (h *highWaterWriter) noteMembers(ms *members) {
	weight := ms.weight()
	h.mu.Lock()
	h.noted.members = weight
	h.mu.Unlock()
	h.notify()
}

func (h *highWaterWriter) notify() { wake.Up(h.changed) }

// lowerLast takes a group's last entry back.
func (h *highWaterWriter) lowerLast(g *Group, last, lastTerm uint64) error {
	return h.lower(func(f highWaterFile) bool {
		m := f.marks[g.id]
		more := m.last > last
		if more {
			m.last, m.lastTerm = last, lastTerm
			f.marks[g.id] = m
		}
		return more
	})
}

// lowerFloor takes an ingest back.
func (h *highWaterWriter) lowerFloor(g *Group, floor uint64) error {
	return h.lower(func(f highWaterFile) bool {
		m := f.marks[g.id]
		more := m.floor > floor
		if more {
			m.floor = floor
			f.marks[g.id] = m
		}
		return more
	})
}

// forget takes a group back.
func (h *highWaterWriter) forget(group uint64) error {
	return h.lower(func(f highWaterFile) bool {
		_, more := f.marks[group]
		delete(f.marks, group)
		return more
	})
}

// lower takes something back, durably when the file says it. less does it and
// reports whether it was there.
func (h *highWaterWriter) lower(less func(highWaterFile) bool) error {
	h.turn <- struct{}{} // no older, higher mark is being written after this
	defer func() { <-h.turn }()
	h.mu.Lock()
	less(h.noted)
	h.mu.Unlock()
	if !less(h.written.clone()) {
		return nil
	}
	return h.writeFile()
}

// write makes the file say what is noted.
func (h *highWaterWriter) write() error {
	h.turn <- struct{}{}
	defer func() { <-h.turn }()
	return h.writeFile()
}

// writeFile replaces the file. The caller has the turn.
func (h *highWaterWriter) writeFile() error {
	h.mu.Lock()
	file := h.noted.clone()
	h.mu.Unlock()
	written := func() { h.points.Hit(failpoint.MarksWritten) }
	if err := durable.ReplaceFile(h.fs, h.dir, highWaterName, encodeHighWater(file), written); err != nil {
		return fmt.Errorf("logstore: write the high-water mark in %s: %w", h.dir, err)
	}
	h.points.Hit(failpoint.MarksReplaced)
	h.written = file
	return nil
}

// maxHighWaterBytes has room for over a million groups, far more than there are slots.
const maxHighWaterBytes = 64 << 20

// readHighWater returns found = false when there is no file.
func readHighWater(fs vfs.FS, dir string) (file highWaterFile, found bool, err error) {
	path := fs.PathJoin(dir, highWaterName)
	f, err := fs.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return highWaterFile{}, false, nil
	}
	if err != nil {
		return highWaterFile{}, false, fmt.Errorf("logstore: open high-water mark: %w", err)
	}
	b, err := bounded.ReadAll(f, maxHighWaterBytes)
	if err = errors.Join(err, f.Close()); err != nil {
		return highWaterFile{}, false, fmt.Errorf("logstore: read high-water mark %s: %w", path, err)
	}
	file, err = decodeHighWater(b)
	if errors.Is(err, errFormat) {
		return highWaterFile{}, false, kverr.New(kverr.Format, "logstore: %s: %w: run the version that wrote it", path, err)
	}
	if err != nil {
		return highWaterFile{}, false, corrupt(dir, &CorruptError{Detail: fmt.Sprintf("high-water mark: %v", err)})
	}
	return file, true, nil
}

func encodeHighWater(f highWaterFile) []byte {
	b := make([]byte, 0, highWaterHeader+len(f.marks)*highWaterGroup+highWaterTrailer)
	b = append(b, highWaterMagic[:]...)
	if f.migrated {
		b = append(b, migratedFormat)
	} else {
		b = append(b, highWaterFormat)
	}
	b = binary.BigEndian.AppendUint64(b, f.members)
	b = binary.BigEndian.AppendUint32(b, uint32(len(f.marks)))
	for _, group := range slices.Sorted(maps.Keys(f.marks)) {
		m := f.marks[group]
		for _, v := range [...]uint64{group, m.last, m.lastTerm, m.term, m.voteTerm, m.floor} {
			b = binary.BigEndian.AppendUint64(b, v)
		}
	}
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

var errMagic = errors.New("invalid file header")

func decodeHighWater(b []byte) (highWaterFile, error) {
	if len(b) < highWaterHeader+highWaterTrailer {
		return highWaterFile{}, errTruncated
	}
	if [4]byte(b) != highWaterMagic {
		return highWaterFile{}, errMagic
	}
	body, sum := b[:len(b)-highWaterTrailer], binary.BigEndian.Uint32(b[len(b)-highWaterTrailer:])
	if crc32.Checksum(body, castagnoli) != sum {
		return highWaterFile{}, errChecksum
	}
	if body[4] != highWaterFormat && body[4] != migratedFormat {
		return highWaterFile{}, fmt.Errorf("%w %d", errFormat, body[4])
	}
	f := highWaterFile{members: binary.BigEndian.Uint64(body[5:]), migrated: body[4] == migratedFormat}
	count, rest := binary.BigEndian.Uint32(body[13:]), body[highWaterHeader:]
	if uint64(len(rest)) != uint64(count)*highWaterGroup {
		return highWaterFile{}, errTruncated
	}
	f.marks = make(map[uint64]highWaterMark, count)
	for ; len(rest) > 0; rest = rest[highWaterGroup:] {
		field := func(i int) uint64 { return binary.BigEndian.Uint64(rest[i*8:]) }
		f.marks[field(0)] = highWaterMark{last: field(1), lastTerm: field(2), term: field(3), voteTerm: field(4), floor: field(5)}
	}
	return f, nil
}

const markInterval = time.Second

// refresh keeps the high-water mark up to date, until the database is closed or dead.
func (d *DB) refresh() {
	var pause <-chan time.Time
	for {
		changed := d.highWater.changed
		if pause != nil {
			changed = nil
		}
		select {
		case <-changed:
			if !d.writeHighWater() {
				return
			}
			pause = time.After(markInterval)
		case <-pause:
			pause = nil
		case <-d.dead:
			return
		case <-d.stop:
			return
		}
	}
}

// writeHighWater writes the high-water mark. On a full disk, or out of file descriptors, it
// lags behind, as it may, and is tried again a second later. It returns false when the
// database is dead.
func (d *DB) writeHighWater() bool {
	err := d.highWater.write()
	switch {
	case err == nil:
		return true
	case diskspace.OutOfResources(err):
		d.opts.Logger.Warn("cannot update the high-water mark: out of disk space or file descriptors", "err", err)
		d.highWater.notify()
		return true
	}
	d.fail(err)
	return false
}

// wakeSweeper tells it that something was truncated.
func (d *DB) wakeSweeper() { wake.Up(d.truncated) }
