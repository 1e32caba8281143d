package diskspace

import (
	"errors"
	"os"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A quota that is used up is a full disk, and is handled as one. Two things differ:
// vfs.OnDiskFull and Pebble know ENOSPC only, and the free space that the file system
// reports does not say what the quota leaves. So EDQUOT is reported as ENOSPC, and from then
// on what is left is measured: a file is written until it is refused. If it could be
// twice as large as the ballast, the quota is no longer used up.

// quotaInterval is how often. While the quota holds, each time costs writes.
const quotaInterval = time.Minute

// quotaError is EDQUOT that counts as ENOSPC too.
type quotaError struct{ error }

// Unwrap makes vfs.OnDiskFull and vfs.IsNoSpaceError see a full disk.
func (quotaError) Unwrap() error { return syscall.ENOSPC }

// Is lets callers tell it from a full disk.
func (quotaError) Is(target error) bool { return target == syscall.EDQUOT }

// noteQuota notes a quota that is used up, and turns its error into that of a full disk.
func (g *Guard) noteQuota(err error) error {
	if !errors.Is(err, syscall.EDQUOT) {
		return err
	}
	g.left.Store(0)
	g.quota.Store(true)
	return quotaError{err}
}

// quotaFree is what is free where a quota was met.
func (g *Guard) quotaFree(free uint64) uint64 {
	if !g.quota.Load() {
		return free
	}
	return min(free, uint64(max(g.left.Load(), 0)))
}

// measureQuota finds out what the quota leaves. Who writes meanwhile may meet it early,
// and then measures too.
func (g *Guard) measureQuota() {
	g.measuring.Lock()
	defer g.measuring.Unlock()
	size := int64(2 * max(g.limits.Load().ballast, mib))
	left, err := g.writeUpTo(size)
	g.dropBallast()
	g.left.Store(left)
	if left < size {
		g.logger.Debug("the disk quota is exhausted", "dir", g.opts.Dir, "left_bytes", left, "err", err)
	} else {
		g.quota.Store(false)
	}
	g.refresh()
}

// writeUpTo returns how many bytes a file in the ballast's place could have.
func (g *Guard) writeUpTo(size int64) (written int64, err error) {
	f, err := g.opts.FS.Create(g.ballastPath(), vfs.WriteCategoryUnspecified)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	for chunk := make([]byte, ballastChunk); written < size && err == nil; {
		var n int
		n, err = f.Write(chunk[:min(size-written, ballastChunk)])
		written += int64(n)
	}
	if err != nil {
		return written, err
	}
	if err := f.Sync(); err != nil { // some find out only then
		return 0, err
	}
	return written, nil
}

// quotaFS reports a quota that is used up as a full disk.
type quotaFS struct {
	vfs.FS
	guard *Guard
}

// Unwrap lets vfs.Root find the disk.
func (fs quotaFS) Unwrap() vfs.FS { return fs.FS }

func (fs quotaFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, fs.guard.noteQuota(err)
	}
	return quotaFile{f, fs.guard}, nil
}

// Create implements vfs.FS.
func (fs quotaFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.wrap(fs.FS.Create(name, category))
}

// OpenReadWrite implements vfs.FS.
func (fs quotaFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return fs.wrap(fs.FS.OpenReadWrite(name, category, opts...))
}

// ReuseForWrite implements vfs.FS.
func (fs quotaFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.wrap(fs.FS.ReuseForWrite(oldname, newname, category))
}

// OpenDir implements vfs.FS.
func (fs quotaFS) OpenDir(name string) (vfs.File, error) { return fs.wrap(fs.FS.OpenDir(name)) }

// Link implements vfs.FS.
func (fs quotaFS) Link(oldname, newname string) error {
	return fs.guard.noteQuota(fs.FS.Link(oldname, newname))
}

// Rename implements vfs.FS.
func (fs quotaFS) Rename(oldname, newname string) error {
	return fs.guard.noteQuota(fs.FS.Rename(oldname, newname))
}

// MkdirAll implements vfs.FS.
func (fs quotaFS) MkdirAll(dir string, mode os.FileMode) error {
	return fs.guard.noteQuota(fs.FS.MkdirAll(dir, mode))
}

type quotaFile struct {
	vfs.File
	guard *Guard
}

// Write implements vfs.File.
func (f quotaFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	return n, f.guard.noteQuota(err)
}

// WriteAt implements vfs.File.
func (f quotaFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	return n, f.guard.noteQuota(err)
}

// Sync implements vfs.File.
func (f quotaFile) Sync() error { return f.guard.noteQuota(f.File.Sync()) }

// SyncData implements vfs.File.
func (f quotaFile) SyncData() error { return f.guard.noteQuota(f.File.SyncData()) }

// SyncTo implements vfs.File.
func (f quotaFile) SyncTo(length int64) (bool, error) {
	full, err := f.File.SyncTo(length)
	return full, f.guard.noteQuota(err)
}
