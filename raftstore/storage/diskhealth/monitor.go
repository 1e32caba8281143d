package diskhealth

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// SlowOperation is one that takes long.
type SlowOperation struct {
	Path string
	Op   string // write, sync, create, …
	For  time.Duration
}

// Monitor times the operations of one disk, and reports each slow one once, without holding a lock.
// It leaves out reads, because no write waits for them. Pebble's equivalent needs its own file system
// and clock, and a goroutine for each file. A Monitor is safe for concurrent use.
type Monitor struct {
	limit  time.Duration
	report func(SlowOperation)
	start  time.Time

	mu struct {
		sync.Mutex
		open map[*timer]struct{}
	}
}

// newMonitor returns a monitor that reports operations longer than limit.
func newMonitor(limit time.Duration, report func(SlowOperation)) *Monitor {
	w := &Monitor{limit: limit, report: report, start: time.Now()}
	w.mu.open = make(map[*timer]struct{})
	return w
}

// Check reports operations that are under way for longer than the limit.
func (w *Monitor) Check() {
	now := w.now()
	var late []SlowOperation
	w.mu.Lock()
	for t := range w.mu.open {
		if since := t.since.Load(); since != 0 && now-since >= int64(w.limit) && !t.reported.Swap(true) {
			late = append(late, SlowOperation{t.path, *t.op.Load(), time.Duration(now - since)})
		}
	}
	w.mu.Unlock()
	for _, s := range late {
		w.report(s)
	}
}

// Oldest returns the age of the oldest operation in progress under a directory, or 0.
func (w *Monitor) Oldest(dir string) (age time.Duration) {
	now := w.now()
	w.mu.Lock()
	defer w.mu.Unlock()
	for t := range w.mu.open {
		if since := t.since.Load(); since != 0 && strings.HasPrefix(t.path, dir) {
			age = max(age, time.Duration(now-since))
		}
	}
	return age
}

func (w *Monitor) now() int64 { return int64(time.Since(w.start)) + 1 }

// timer is what is under way on one file, or one operation on names. Of concurrent operations on a
// file, which Pebble does not have, the latest counts.
type timer struct {
	monitor  *Monitor
	path     string
	since    atomic.Int64 // by Monitor.now; 0 for nothing
	op       atomic.Pointer[string]
	reported atomic.Bool
}

func (w *Monitor) timer(path string) *timer {
	t := &timer{monitor: w, path: path}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.open[t] = struct{}{}
	return t
}

func (t *timer) close() {
	t.monitor.mu.Lock()
	defer t.monitor.mu.Unlock()
	delete(t.monitor.mu.open, t)
}

func (t *timer) begin(op *string) (since int64) {
	since = t.monitor.now()
	t.reported.Store(false)
	t.op.Store(op)
	t.since.Store(since)
	return since
}

func (t *timer) end(op string, since int64) {
	t.since.Store(0)
	if took := t.monitor.now() - since; took >= int64(t.monitor.limit) && !t.reported.Swap(true) {
		t.monitor.report(SlowOperation{t.path, op, time.Duration(took)})
	}
}

// FS is the disk, watched.
func (w *Monitor) FS(fs vfs.FS) vfs.FS { return watchedFS{fs, w} }

type watchedFS struct {
	vfs.FS
	monitor *Monitor
}

// Unwrap lets vfs.Root find the disk.
func (fs watchedFS) Unwrap() vfs.FS { return fs.FS }

// named times an operation on a name.
func (fs watchedFS) named(path, op string, do func() error) error {
	t := fs.monitor.timer(path)
	defer t.close()
	since := t.begin(&op)
	err := do()
	t.end(op, since)
	return err
}

// opened times an operation on a name that gives a file, and watches the file.
func (fs watchedFS) opened(path, op string, do func() (vfs.File, error)) (vfs.File, error) {
	t := fs.monitor.timer(path)
	since := t.begin(&op)
	f, err := do()
	t.end(op, since)
	if err != nil {
		t.close()
		return nil, err
	}
	return &watchedFile{f, t}, nil
}

// Create implements vfs.FS.
func (fs watchedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.opened(name, "create", func() (vfs.File, error) { return fs.FS.Create(name, category) })
}

// ReuseForWrite implements vfs.FS.
func (fs watchedFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.opened(newname, "reuse", func() (vfs.File, error) { return fs.FS.ReuseForWrite(oldname, newname, category) })
}

// OpenReadWrite implements vfs.FS.
func (fs watchedFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return fs.opened(name, "open", func() (vfs.File, error) { return fs.FS.OpenReadWrite(name, category, opts...) })
}

// OpenDir implements vfs.FS.
func (fs watchedFS) OpenDir(name string) (vfs.File, error) {
	return fs.opened(name, "open", func() (vfs.File, error) { return fs.FS.OpenDir(name) })
}

// Rename implements vfs.FS.
func (fs watchedFS) Rename(oldname, newname string) error {
	return fs.named(newname, "rename", func() error { return fs.FS.Rename(oldname, newname) })
}

// Link implements vfs.FS.
func (fs watchedFS) Link(oldname, newname string) error {
	return fs.named(newname, "link", func() error { return fs.FS.Link(oldname, newname) })
}

// Remove implements vfs.FS.
func (fs watchedFS) Remove(name string) error {
	return fs.named(name, "remove", func() error { return fs.FS.Remove(name) })
}

// The operations on a file are variables, so that a timer can point to them without allocating.
var opWrite, opPreallocate, opSync, opClose = "write", "preallocate", "sync", "close"

type watchedFile struct {
	vfs.File
	timer *timer
}

// Write implements vfs.File.
func (f *watchedFile) Write(p []byte) (int, error) {
	since := f.timer.begin(&opWrite)
	n, err := f.File.Write(p)
	f.timer.end(opWrite, since)
	return n, err
}

// WriteAt implements vfs.File.
func (f *watchedFile) WriteAt(p []byte, off int64) (int, error) {
	since := f.timer.begin(&opWrite)
	n, err := f.File.WriteAt(p, off)
	f.timer.end(opWrite, since)
	return n, err
}

// Preallocate implements vfs.File.
func (f *watchedFile) Preallocate(offset, length int64) error {
	since := f.timer.begin(&opPreallocate)
	err := f.File.Preallocate(offset, length)
	f.timer.end(opPreallocate, since)
	return err
}

// Sync implements vfs.File.
func (f *watchedFile) Sync() error {
	since := f.timer.begin(&opSync)
	err := f.File.Sync()
	f.timer.end(opSync, since)
	return err
}

// SyncData implements vfs.File.
func (f *watchedFile) SyncData() error {
	since := f.timer.begin(&opSync)
	err := f.File.SyncData()
	f.timer.end(opSync, since)
	return err
}

// SyncTo implements vfs.File.
func (f *watchedFile) SyncTo(length int64) (bool, error) {
	since := f.timer.begin(&opSync)
	full, err := f.File.SyncTo(length)
	f.timer.end(opSync, since)
	return full, err
}

// Close implements vfs.File.
func (f *watchedFile) Close() error {
	since := f.timer.begin(&opClose)
	err := f.File.Close()
	f.timer.end(opClose, since)
	f.timer.close()
	return err
}
