package output

import (
	"bufio"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/ringfort/ringfort/internal/atomicfile"
)

// File is a file that appears at its path when it is complete, and not before: it
// is written beside it, synced and renamed. What was at the path stays until then.
type File struct {
	path string
	part *atomicfile.File
	pack io.Closer // ends the compression; nil without
	out  *bufio.Writer
}

// CreateFile begins a file, compressed if the name ends with .gz or .zst.
func CreateFile(name string) (*File, error) {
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
	part, err := atomicfile.Create(path)
	if err != nil {
		return nil, err
	}
	f := &File{path: path, part: part}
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
		return nil, errors.Join(err, f.Discard())
	}
	f.out = bufio.NewWriterSize(packed, 64<<10)
	return f, nil
}

// Write implements io.Writer.
func (f *File) Write(p []byte) (int, error) { return f.out.Write(p) }

// Commit puts the file at its path, or leaves nothing.
func (f *File) Commit() error {
	err := f.out.Flush()
	if err == nil && f.pack != nil {
		err = f.pack.Close()
	}
	if err != nil {
		return errors.Join(err, f.Discard())
	}
	return f.part.Commit()
}

// Discard removes what was written.
func (f *File) Discard() error { return f.part.Discard() }
