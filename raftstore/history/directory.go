package history

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/durable"
)

const (
	logSuffix   = ".log"
	indexSuffix = ".idx"

	writeCategory vfs.DiskWriteCategory = "history"
)

// directory names, creates, loads and deletes files. It exists on disk from its first file on.
type directory struct {
	fs   vfs.FS
	path string
	last atomic.Uint64 // the highest number in use
}

func (d *directory) name(number uint64, suffix string) string {
	return d.fs.PathJoin(d.path, fmt.Sprintf("%010d%s", number, suffix))
}

// list returns the numbers in use, in order, and leaves other files alone.
func (d *directory) list() ([]uint64, error) {
	names, err := d.fs.List(d.path)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	var numbers []uint64
	for _, name := range names {
		suffix := path.Ext(name)
		number, err := strconv.ParseUint(strings.TrimSuffix(name, suffix), 10, 63)
		if err == nil && (suffix == logSuffix || suffix == indexSuffix) {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return slices.Compact(numbers), nil
}

func (d *directory) create(number uint64) (vfs.File, error) {
	f, err := d.fs.Create(d.name(number, logSuffix), writeCategory)
	if !errors.Is(err, fs.ErrNotExist) {
		return f, err
	}
	if err := durable.MakeDir(d.fs, d.path, 0o700); err != nil {
		return nil, err
	}
	return d.fs.Create(d.name(number, logSuffix), writeCategory)
}

func (d *directory) sync() error { return ignoreMissing(durable.SyncDir(d.fs, d.path)) }

func (d *directory) remove(number uint64) error {
	return errors.Join(ignoreMissing(d.fs.Remove(d.name(number, indexSuffix))), ignoreMissing(d.fs.Remove(d.name(number, logSuffix))))
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// saveIndex adds the size of the index to f. It does not sync, because an index can be rebuilt.
func (d *directory) saveIndex(f *file) error {
	out, err := d.fs.Create(d.name(f.number, indexSuffix), writeCategory)
	if err != nil {
		return err
	}
	n, err := out.Write(f.encode(f.number))
	f.bytes += int64(n)
	return errors.Join(err, out.Close())
}

// load describes a file from its saved index.
func (d *directory) load(number uint64) (*file, error) {
	encoded, err := d.readAll(d.name(number, indexSuffix))
	if err != nil {
		return nil, err
	}
	x, err := decodeIndex(encoded, number)
	if err != nil {
		return nil, err
	}
	info, err := d.fs.Stat(d.name(number, logSuffix))
	if err != nil {
		return nil, err
	}
	if info.Size() < x.end() {
		return nil, fmt.Errorf("%w: the file has %d of %d bytes", errDamaged, info.Size(), x.end())
	}
	return &file{x, number, info.Size() + int64(len(encoded))}, nil
}

// readAll returns a file's contents. After a failed read, they are valid up to some point.
func (d *directory) readAll(name string) ([]byte, error) {
	info, err := d.fs.Stat(name)
	if err != nil || info.Size() == 0 {
		return nil, err
	}
	return d.read(name, 0, info.Size())
}

// read fails with errDamaged if the bytes cannot be read, unless the file merely cannot be opened.
func (d *directory) read(name string, from, to int64) (b []byte, err error) {
	f, err := d.fs.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	b = make([]byte, to-from)
	if n, err := f.ReadAt(b, from); n < len(b) {
		return b, fmt.Errorf("%w: read %s at offset %d: %w", errDamaged, name, from+int64(n), err)
	}
	return b, nil
}

// isDamage distinguishes lost contents from a passing failure, such as too many open files.
func isDamage(err error) bool { return errors.Is(err, errDamaged) || errors.Is(err, fs.ErrNotExist) }
