package platform

import (
	"errors"
	"os"
	"path/filepath"
)

// ErrLocked is returned by TryLock when another open file holds the lock.
var ErrLocked = errors.New("the file is locked")

// Lock waits for an exclusive advisory lock on f. Closing f releases the lock, and so
// does the exit of the process.
func Lock(f *os.File) error { return lock(f, true) }

// TryLock is like Lock, but returns ErrLocked instead of waiting.
func TryLock(f *os.File) error { return lock(f, false) }

// ReplaceFile replaces the file at path atomically and returns when the change is durable.
func ReplaceFile(path string, content []byte, mode os.FileMode) error {
	dir := filepath.Dir(path)
	f, err := os.CreateTemp(dir, "."+filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err = errors.Join(err, f.Chmod(mode), f.Sync(), f.Close()); err == nil {
		err = Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return SyncDir(dir)
}
