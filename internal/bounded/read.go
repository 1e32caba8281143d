package bounded

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// Small is the limit for settings, certificates, keys and tokens. It leaves ample room for the
// largest of them, a bundle of all public CAs.
const Small = 4 << 20

// TooLargeError reports input that exceeds its size limit.
type TooLargeError struct {
	Limit int64 // in bytes
}

func (e *TooLargeError) Error() string {
	limit := fmt.Sprintf("%d bytes", e.Limit)
	if e.Limit%(1<<20) == 0 {
		limit = fmt.Sprintf("%d MiB", e.Limit>>20)
	}
	return "larger than the limit of " + limit + "; check that this is the right file"
}

// ReadAll is like io.ReadAll, but returns a *TooLargeError after more than limit bytes.
func ReadAll(r io.Reader, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, &TooLargeError{limit}
	}
	return data, nil
}

// ReadFile is like os.ReadFile, but refuses a file of more than limit bytes with an
// *fs.PathError that wraps a *TooLargeError. The limit also applies to pipes and devices.
func ReadFile(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() && info.Size() > limit {
		return nil, &fs.PathError{Op: "read", Path: path, Err: &TooLargeError{limit}}
	}
	data, err := ReadAll(f, limit)
	if errors.As(err, new(*TooLargeError)) {
		err = &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return data, err
}
