package cli

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/ringfort/ringfort/internal/platform"
)

// partSuffix is that of a file that is being written. The name is always the same, so
// that what a killed kvctl has left is taken over, and goes, with the next attempt.
const partSuffix = ".part"

// wholeFile is a file that appears at its path when it is complete, and not before: it
// is written beside it, synced and renamed. What was at the path stays until then.
type wholeFile struct {
	path string
	part *os.File
	pack io.Closer // ends the compression; nil without
	out  *bufio.Writer
}

// createWhole begins a file, compressed if the name ends with .gz or .zst.
func createWhole(name string) (*wholeFile, error) {
	path, mode := name, fs.FileMode(0)
	switch old, err := os.Stat(name); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, err
	case !old.Mode().IsRegular():
		return nil, fmt.Errorf("%s is not a regular file", name)
	default:
		if path, err = filepath.EvalSymlinks(name); err != nil {
			return nil, err
		}
		mode = old.Mode().Perm()
	}
	part, err := openPart(path + partSuffix)
	if err != nil {
		return nil, err
	}
	f := &wholeFile{path: path, part: part}
	if mode != 0 {
		err = part.Chmod(mode)
	}
	var packed io.Writer = part
	switch {
	case err != nil:
	case strings.HasSuffix(path, ".gz"):
		w := gzip.NewWriter(part)
		packed, f.pack = w, w
	case strings.HasSuffix(path, ".zst"):
		// Without workers of its own: nobody has to wait for any after an error.
		var w *zstd.Encoder
		w, err = zstd.NewWriter(part, zstd.WithEncoderConcurrency(1))
		packed, f.pack = w, w
	}
	if err != nil {
		return nil, errors.Join(err, f.discard())
	}
	f.out = bufio.NewWriterSize(packed, 64<<10)
	return f, nil
}

// openPart opens the file at path for this process alone, and empties it.
func openPart(path string) (*os.File, error) {
	for {
		f, err := platform.OpenRenamable(path)
		if err != nil {
			return nil, err
		}
		if err := platform.TryLock(f); err != nil {
			f.Close()
			return nil, fmt.Errorf("%s is being written by another process: %w", path, err)
		}
		// The one that had the lock before may have renamed or removed the file.
		mine, err := f.Stat()
		now, gone := os.Stat(path)
		if err == nil && gone == nil && os.SameFile(mine, now) {
			if err = f.Truncate(0); err == nil {
				return f, nil
			}
		}
		f.Close()
		if err != nil {
			return nil, err
		}
	}
}

// Write implements io.Writer.
func (f *wholeFile) Write(p []byte) (int, error) { return f.out.Write(p) }

// commit puts the file at its path, or leaves nothing.
func (f *wholeFile) commit() error {
	err := f.out.Flush()
	if err == nil && f.pack != nil {
		err = f.pack.Close()
	}
	if err == nil {
		err = f.part.Sync()
	}
	if err == nil {
		err = platform.Rename(f.part.Name(), f.path)
	}
	if err != nil {
		return errors.Join(err, f.discard())
	}
	return cmp.Or(f.part.Close(), platform.SyncDir(filepath.Dir(f.path)))
}

// discard removes what was written.
func (f *wholeFile) discard() error {
	// In this order: once the lock is free the name may be another process's.
	return errors.Join(os.Remove(f.part.Name()), f.part.Close())
}
