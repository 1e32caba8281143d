package faultinject

import (
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ringfort/ringfort/internal/testing/faults"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
)

// unlimited is the size of the disk that quotafs accounts for; what is free of it is set
// by FillUp.
const unlimited = 1 << 60

// disk is the faults of a node's disk.
type disk struct {
	injector *Injector
	dir      string
	quota    *quotafs.FS
	faults   setting[faults.Disk]
}

// newDisk returns the disk on which a node keeps its data in dir.
func newDisk(i *Injector, base vfs.FS, dir string) (*disk, error) {
	quota, err := quotafs.New(base, dir, unlimited)
	if err != nil {
		return nil, err
	}
	quota.Behave(quotafs.Behaviour{Preallocate: true})
	return &disk{injector: i, dir: dir, quota: quota}, nil
}

func (d *disk) set(f faults.Disk) {
	switch before, _ := d.faults.now(); {
	case f.FreeBytes == nil:
		d.quota.FillUp(unlimited)
	case before.FreeBytes == nil || *before.FreeBytes != *f.FreeBytes:
		d.quota.FillUp(*f.FreeBytes)
	}
	d.faults.set(f)
}

// inScope reports whether faults apply to a file.
func (d *disk) inScope(scope, name string) bool {
	part := "store"
	switch scope {
	case faults.ScopeLog:
		part = d.quota.PathJoin(part, "log")
	case faults.ScopeState:
		part = d.quota.PathJoin(part, "state")
	default:
		return true
	}
	return strings.HasPrefix(name, d.quota.PathJoin(d.dir, part))
}

// MaybeError implements errorfs.Injector.
func (d *disk) MaybeError(op errorfs.Op) error {
	switch op.Kind {
	case errorfs.OpFileSync, errorfs.OpFileSyncData, errorfs.OpFileSyncTo:
		return d.sync(op.Path)
	case errorfs.OpLock:
		return nil
	}
	f, _ := d.faults.now()
	if f.Fail != faults.FailWrite || op.Kind.ReadOrWrite() == errorfs.OpIsRead || !d.inScope(f.Scope, op.Path) {
		return nil
	}
	d.injector.injected.writesFailed.Add(1)
	return &os.PathError{Op: "write", Path: op.Path, Err: syscall.EIO}
}

func (d *disk) String() string { return "faults of the disk of " + d.dir }

// sync is asked before each sync. It waits while syncs hang.
func (d *disk) sync(name string) error {
	f, changed := d.faults.now()
	if !d.inScope(f.Scope, name) {
		return nil
	}
	if f.HangSync {
		d.injector.injected.syncsHung.Add(1)
	}
	for f.HangSync && d.inScope(f.Scope, name) {
		<-changed
		f, changed = d.faults.now()
	}
	if f.SlowSyncMS > 0 && d.inScope(f.Scope, name) {
		d.injector.injected.syncsSlowed.Add(1)
		timer := time.NewTimer(time.Duration(f.SlowSyncMS) * time.Millisecond)
		select {
		case <-timer.C:
		case <-changed:
			timer.Stop()
		}
		f, _ = d.faults.now()
	}
	if f.Fail == faults.FailSync || f.Fail == faults.FailWrite {
		if d.inScope(f.Scope, name) {
			d.injector.injected.syncsFailed.Add(1)
			return &os.PathError{Op: "sync", Path: name, Err: syscall.EIO}
		}
	}
	return nil
}

// flip makes one bit of a read wrong now and then.
func (d *disk) flip(name string, p []byte) {
	f, _ := d.faults.now()
	if f.FlipReadsPercent == 0 || len(p) == 0 || !d.inScope(f.Scope, name) || !d.injector.chance(f.FlipReadsPercent) {
		return
	}
	d.injector.injected.readsFlipped.Add(1)
	p[d.injector.below(len(p))] ^= 1 << d.injector.below(8)
}

// fs is the disk as the node sees it: faults first, then what finds room.
func (d *disk) fs() vfs.FS { return errorfs.Wrap(diskFS{d.quota, d}, d) }

// diskFS has the faults that are no errors.

type diskFS struct {
	vfs.FS
	disk *disk
}

// Unwrap lets the node find the real disk, whose inodes it watches.
func (fs diskFS) Unwrap() vfs.FS { return fs.disk.quota.FS }

// GetDiskUsage implements vfs.FS.
func (fs diskFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	usage, err := fs.FS.(*quotafs.FS).FS.GetDiskUsage(path)
	f, _ := fs.disk.faults.now()
	if err != nil || f.FreeBytes == nil {
		return usage, err
	}
	free := uint64(fs.disk.quota.Free())
	usage.TotalBytes = max(usage.TotalBytes, free)
	usage.AvailBytes, usage.UsedBytes = free, usage.TotalBytes-free
	return usage, nil
}

// Open implements vfs.FS.
func (fs diskFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, opts...)
	if err != nil {
		return nil, err
	}
	return &flippedFile{f, name, fs.disk}, nil
}

// ReuseForWrite implements vfs.FS. errorfs has no faults for a file that it returns.
func (fs diskFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.ReuseForWrite(oldname, newname, category)
	if err != nil {
		return nil, err
	}
	return errorfs.WrapFile(f, errorfs.InjectorFunc(func(op errorfs.Op) error {
		op.Path = newname
		return fs.disk.MaybeError(op)
	})), nil
}

type flippedFile struct {
	vfs.File
	name string
	disk *disk
}

// Read implements vfs.File.
func (f *flippedFile) Read(p []byte) (int, error) {
	n, err := f.File.Read(p)
	f.disk.flip(f.name, p[:n])
	return n, err
}

// ReadAt implements vfs.File.
func (f *flippedFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.File.ReadAt(p, off)
	f.disk.flip(f.name, p[:n])
	return n, err
}
