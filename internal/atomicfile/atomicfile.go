package atomicfile

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/ringfort/ringfort/internal/platform"
)

// Suffix ends the name of every temporary file.
const Suffix = ".part"

// File is the future content of a path. Either Commit or Discard must be called, once.
type File struct {
	path   string
	temp   *os.File
	locked bool
}

// Write replaces the file at path and returns when the change is durable. The umask applies to mode.
// If the process is killed, a file named .NAME.NUMBER.part may remain in the same directory.
func Write(path string, content []byte, mode fs.FileMode) error {
	f, err := writeTemporary(path, content, mode)
	if err != nil {
		return err
	}
	return f.Commit()
}

// WriteNew is Write, but fails with fs.ErrExist if the file exists. It uses a hard link, which an NFS server
// creates atomically, and which never shows an incomplete file.
func WriteNew(path string, content []byte, mode fs.FileMode) error {
	f, err := writeTemporary(path, content, mode)
	if err != nil {
		return err
	}
	if err = errors.Join(f.temp.Sync(), f.close()); err == nil {
		err = os.Link(f.temp.Name(), path)
	}
	return errors.Join(err, f.Discard(), platform.SyncDir(filepath.Dir(path)))
}

func writeTemporary(path string, content []byte, mode fs.FileMode) (*File, error) {
	dir, name := filepath.Split(path)
	name = fmt.Sprintf(".%s.%d%s", name, rand.Uint32(), Suffix)
	// The mode is set at creation because some network file systems refuse chmod.
	temp, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return nil, err
	}
	f := &File{path: path, temp: temp}
	if _, err := f.Write(content); err != nil {
		return nil, errors.Join(err, f.Discard())
	}
	return f, nil
}

// IsLeftover reports whether name is that of a temporary file of a Write to path.
func IsLeftover(name, path string) bool {
	return strings.HasPrefix(name, "."+filepath.Base(path)+".") && strings.HasSuffix(name, Suffix)
}

// Create starts a large file. The temporary file is path+Suffix, so the next attempt reclaims what a
// killed process has left. It is locked, and Create fails while another process is writing it.
func Create(path string) (*File, error) {
	name := path + Suffix
	for {
		temp, err := platform.OpenRenamable(name)
		if err != nil {
			return nil, err
		}
		if err := platform.TryLock(temp); err != nil {
			temp.Close()
			return nil, fmt.Errorf("%s is being written by another process: %w", name, err)
		}
		// The previous holder of the lock may have renamed or removed the file.
		mine, err := temp.Stat()
		now, gone := os.Stat(name)
		if err == nil && gone == nil && os.SameFile(mine, now) {
			if err = temp.Truncate(0); err == nil {
				return &File{path: path, temp: temp, locked: true}, nil
			}
		}
		temp.Close()
		if err != nil {
			return nil, err
		}
	}
}

// Write implements io.Writer.
func (f *File) Write(p []byte) (int, error) { return f.temp.Write(p) }

// Chmod sets the mode that the file will have.
func (f *File) Chmod(mode fs.FileMode) error { return f.temp.Chmod(mode) }

// Commit moves the file to its path and returns when the change is durable. If it cannot be moved,
// the temporary file is removed and the path keeps its old content.
func (f *File) Commit() error {
	err := f.temp.Sync()
	if !f.locked {
		err = errors.Join(err, f.close()) // Windows cannot rename it while it is open
	}
	if err == nil {
		err = platform.Rename(f.temp.Name(), f.path)
	}
	if err != nil {
		return errors.Join(err, f.Discard())
	}
	return errors.Join(f.close(), platform.SyncDir(filepath.Dir(f.path)))
}

// Discard removes the temporary file.
func (f *File) Discard() error {
	if f.locked { // another process may take the name as soon as the lock is free
		return errors.Join(os.Remove(f.temp.Name()), f.close())
	}
	return errors.Join(f.close(), os.Remove(f.temp.Name()))
}

// close may be called twice.
func (f *File) close() error {
	if err := f.temp.Close(); !errors.Is(err, os.ErrClosed) {
		return err
	}
	return nil
}
