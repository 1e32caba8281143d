package locations

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ringfort/ringfort/internal/atomicfile"
	"github.com/ringfort/ringfort/internal/platform"
)

// Storage keeps objects by names with slashes. Safe for concurrent use.
type Storage interface {
	// Put makes an object that is whole and there to stay, or none.
	Put(ctx context.Context, name string, data []byte) error
	// Get fails with fs.ErrNotExist if the object does not exist, and with a *DamagedError if it is
	// too large for its kind.
	Get(ctx context.Context, name string) ([]byte, error)
	// List returns the objects whose names begin with prefix, which ends with a slash, in any order.
	List(ctx context.Context, prefix string) ([]Object, error)
	Delete(ctx context.Context, name string) error
}

// ErrTooManyObjects means that a listing has exceeded its limit.
var ErrTooManyObjects = errors.New("too many objects")

// Object is one of a storage.
type Object struct {
	Name     string
	Bytes    int64
	Modified time.Time
	// Archived is set if the object cannot be read until it is retrieved from cold storage.
	Archived bool
	// Retrieved is set if the object is in cold storage but readable for some days. A restore can
	// use it, but a new backup must not depend on it.
	Retrieved bool

	OnDisk bool // Modified may come from the writer's own clock
}

// Dir is a Storage in a directory.
type Dir string

// Put implements Storage. No backup names the temporary file of an interrupted Put, so Prune removes it.
func (d Dir) Put(_ context.Context, name string, data []byte) (err error) {
	path := filepath.Join(string(d), filepath.FromSlash(name))
	if err := d.makeParents(name); err != nil {
		return err
	}
	if err := atomicfile.Write(path, data, 0o600); err != nil {
		return err
	}
	for dir := filepath.Dir(path); dir != filepath.Clean(string(d)); { // the directories may be new too
		dir = filepath.Dir(dir)
		if err := platform.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

// makeParents creates the directories of an object. Only one at the top, such as a schedule's marker,
// creates d itself, so that backups and changes never replace a location that has gone away.
func (d Dir) makeParents(name string) error {
	parent := filepath.Dir(filepath.FromSlash(name))
	if parent == "." {
		return os.MkdirAll(string(d), 0o700)
	}
	path := string(d)
	for element := range strings.SplitSeq(parent, string(filepath.Separator)) {
		path = filepath.Join(path, element)
		if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// Get implements Storage.
func (d Dir) Get(_ context.Context, name string) ([]byte, error) {
	f, err := os.Open(filepath.Join(string(d), filepath.FromSlash(name)))
	if err != nil {
		return nil, err
	}
	defer f.Close() // it was only read
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return ReadObject(name, f, info.Size())
}

// List implements Storage.
func (d Dir) List(ctx context.Context, prefix string) ([]Object, error) {
	return d.ListAtMost(ctx, prefix, math.MaxInt)
}

// ListAtMost is like List, but fails with ErrTooManyObjects instead of exceeding a limit.
func (d Dir) ListAtMost(_ context.Context, prefix string, limit int) ([]Object, error) {
	dir, err := os.Open(filepath.Join(string(d), filepath.FromSlash(prefix)))
	if errors.Is(err, fs.ErrNotExist) {
		_, err = os.Stat(string(d)) // A missing location must not pass for an empty one.
		return nil, err
	} else if err != nil {
		return nil, err
	}
	defer dir.Close() // it was only read
	var entries []fs.DirEntry
	for err == nil {
		var page []fs.DirEntry
		page, err = dir.ReadDir(1024)
		if entries = append(entries, page...); len(entries) > limit {
			return nil, ErrTooManyObjects
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, err
	}
	var found []Object
	for _, e := range entries {
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) || e.IsDir() {
			continue
		}
		if err != nil {
			return nil, err
		}
		found = append(found, objectOnDisk(prefix+e.Name(), info))
	}
	return found, nil
}

func objectOnDisk(name string, info fs.FileInfo) Object {
	return Object{Name: name, Bytes: info.Size(), Modified: info.ModTime(), OnDisk: true}
}

// Delete implements Storage.
func (d Dir) Delete(_ context.Context, name string) error {
	return os.Remove(filepath.Join(string(d), filepath.FromSlash(name)))
}

// OpenDir is the directory at path, which must be there.
func OpenDir(path string) (Dir, error) {
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() {
		err = fmt.Errorf("%s is not a directory", path)
	}
	return Dir(path), err
}
