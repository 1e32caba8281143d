package diskspace

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The file system that the databases use. It counts what is written, and keeps tables
// off the reserve.

// tableTimeout is how long a new table waits for room before it is refused.
const tableTimeout = time.Second

// fullReportInterval is the shortest time between two reports of a wait.
const fullReportInterval = 10 * time.Second

// tableRecheck is how often it asks meanwhile.
const tableRecheck = 100 * time.Millisecond

// FS is the disk as databases should see it.
func (g *Guard) FS() vfs.FS { return guardedFS{g.fs, g} }

type guardedFS struct {
	vfs.FS
	guard *Guard
}

// Unwrap lets vfs.Root find the disk.
func (fs guardedFS) Unwrap() vfs.FS { return fs.FS }

// Create implements vfs.FS.
func (fs guardedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	kind := kindOf(name, category)
	if kind != other {
		if err := fs.guard.awaitRoom(name, kind); err != nil {
			return nil, err
		}
	}
	f, err := fs.FS.Create(name, category)
	if fs.guard.inodes.Load().Level > OK {
		fs.guard.refresh()
	}
	if kind != other {
		fs.guard.pauseWhenFull(err)
	}
	return fs.wrap(name, kind)(f, err)
}

// Remove implements vfs.FS. It bypasses vfs.OnDiskFull, where everything waits while a
// write waits for space: a removal makes room.
func (fs guardedFS) Remove(name string) error {
	err := fs.guard.opts.FS.Remove(name)
	if OutOfResources(err) { // of a file system that copies what it changes
		err = fs.FS.Remove(name)
	}
	// A compaction needs extra space only until here. Deletes must not be refused for longer than that.
	if fs.guard.Level() == Critical {
		fs.guard.refresh()
	}
	return err
}

// GetDiskUsage implements vfs.FS. Pebble asks after each file that it removes, and
// takes an error for one of its own work.
func (fs guardedFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	usage, err := fs.FS.GetDiskUsage(path)
	if err == nil || errors.Is(err, vfs.ErrUnsupported) {
		return usage, err
	}
	avail, total := fs.guard.avail.Load(), fs.guard.total.Load()
	return vfs.DiskUsage{AvailBytes: avail, TotalBytes: total, UsedBytes: total - min(avail, total)}, nil
}

// OpenReadWrite implements vfs.FS.
func (fs guardedFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return fs.wrap(name, other)(fs.FS.OpenReadWrite(name, category, opts...))
}

func (fs guardedFS) wrap(name string, kind kind) func(vfs.File, error) (vfs.File, error) {
	return func(f vfs.File, err error) (vfs.File, error) {
		if err != nil {
			return nil, err
		}
		return &guardedFile{File: f, guard: fs.guard, name: name, kind: kind}, nil
	}
}

// kind tells files apart by how much of the disk they may take.
type kind int

const (
	other      kind = iota // all that is left: logs, manifests, votes
	table                  // not the reserve. Its writing may fail without harm
	flush                  // a table too, but logs are truncated after it, which frees more than it takes
	compaction             // it may go furthest, because it returns its space, and nothing else frees that of deleted data
)

// flushCategory is Pebble's name for what a flush writes.
const flushCategory vfs.DiskWriteCategory = "pebble-memtable-flush"

// compactionCategory is the same for a compaction.
const compactionCategory vfs.DiskWriteCategory = "pebble-compaction"

func kindOf(name string, category vfs.DiskWriteCategory) kind {
	switch {
	case !strings.HasSuffix(name, ".sst") && !strings.HasSuffix(name, ".blob"):
		return other
	case category == flushCategory:
		return flush
	case category == compactionCategory:
		return compaction
	}
	return table
}

// guardedFile counts what is written.
type guardedFile struct {
	vfs.File
	guard *Guard
	name  string
	kind  kind
	ahead ahead
	unsynced
}

// Write implements vfs.File.
func (f *guardedFile) Write(p []byte) (int, error) {
	if f.guard.refusesBytes(f.kind) && !f.guard.forces(f.kind, len(p)) {
		if f.kind == compaction {
			f.guard.compactionFailed.Store(true)
		}
		return 0, f.guard.noRoom("write", f.name)
	}
	f.takeAhead(len(p))
	if err := f.zeroAhead(len(p)); err != nil {
		return 0, err
	}
	if f.kind == other {
		f.unsynced.add(p) // before the write, after which p may be another's
	}
	n, err := f.File.Write(p)
	f.ahead.written += int64(n)
	f.guard.wrote(n)
	if f.kind == other {
		f.unsynced.more = f.unsynced.more || err != nil
	} else {
		f.guard.pauseWhenFull(err)
	}
	return n, err
}

// WriteAt implements vfs.File.
func (f *guardedFile) WriteAt(p []byte, off int64) (int, error) {
	f.unsynced.more = true
	n, err := f.File.WriteAt(p, off)
	f.guard.wrote(n)
	return n, err
}

// InReserve reports whether the free space is down to what tables may not have.
func (g *Guard) InReserve() bool { return g.refuses(table) }

// TakesFlush reports whether a flush may begin: it may use the reserve but for the last of
// it.
func (g *Guard) TakesFlush() bool { return !g.refuses(flush) }

// TakesCopy reports whether so many bytes may be written in order to free more. Like a flush, they may
// use the reserve but for the last of it.
func (g *Guard) TakesCopy(bytes uint64) bool {
	return g.unknown.Load() || g.TakesFlush() && g.free.Load() >= bytes+min(g.limits.Load().reserve/2, lastBytes)
}

// ForceFlushes lets flushes use as much of the disk as deletes may, until the returned function is
// called. It is for a caller that frees much more space afterwards.
func (g *Guard) ForceFlushes() (end func()) {
	g.forcing.Add(1)
	return func() { g.forcing.Add(-1) }
}

func (g *Guard) forces(k kind, bytes int) bool {
	return k == flush && g.forcing.Load() > 0 && !g.leavesLess(2, uint64(g.unseen.Load())+uint64(bytes))
}

// TakesCompaction reports whether a compaction may begin.
func (g *Guard) TakesCompaction() bool { return !g.refuses(compaction) }

func (g *Guard) refuses(k kind) bool {
	return g.refusesBytes(k) || g.started.Load() && g.refusesInode(k)
}

func (g *Guard) refusesBytes(k kind) bool {
	if k == other || !g.started.Load() {
		return false
	}
	bound := g.limits.Load().reserve
	switch k {
	case flush:
		bound = min(bound/2, lastBytes)
	case compaction:
		bound = min(bound/2, lastBytes) / 2
	}
	return g.free.Load() < bound
}

// ReserveSpent reports whether not even the reserve may be used any more: half of the
// ballast is gone or, without a ballast, half of the reserve itself.
func (g *Guard) ReserveSpent() bool { return g.leavesLess(2, 0) }

// TakesEssential reports whether there is room for a write that controls the cluster. These may use
// half of what is left when the reserve is spent.
func (g *Guard) TakesEssential(bytes int) bool { return !g.leavesLess(1, uint64(bytes)) }

// TakesRenewal reports whether there is room for a periodic write. Without flushes nothing frees its
// space, so it stops before it has taken what deletes and operators need.
func (g *Guard) TakesRenewal() bool { return g.TakesFlush() || !g.leavesLess(3, 0) }

// leavesLess reports whether a write would leave less than so many quarters of the ballast. Logs
// need few inodes, so for those it counts sixteenths.
func (g *Guard) leavesLess(quarters, bytes uint64) bool {
	l := g.limits.Load()
	backing := l.ballast
	if backing == 0 {
		backing = l.reserve
	}
	return g.started.Load() && (g.avail.Load()+g.ballast.Load()+g.expendableBytes() < backing*quarters/4+bytes || g.inodesBelow(16/quarters))
}

// awaitRoom lets a new table wait for a while. Pebble repeats a flush that failed
// at once, so this is also what keeps it from spinning.
func (g *Guard) awaitRoom(name string, k kind) error {
	if k == compaction && g.compactionFailed.Swap(false) {
		// The failed one has returned its space, and would take it from the flushes again at once.
		select {
		case <-time.After(tableTimeout):
		case <-g.stop:
		}
		g.refresh()
	}
	if !g.refuses(k) || g.forces(k, 0) {
		return nil
	}
	tick := time.NewTicker(tableRecheck)
	defer tick.Stop()
	timeout := time.NewTimer(tableTimeout)
	defer timeout.Stop()
	for {
		select {
		case <-tick.C:
			g.refresh()
			if !g.refuses(k) || g.forces(k, 0) {
				return nil
			}
		case <-timeout.C:
			return g.noRoom("create", name)
		case <-g.stop:
			return g.noRoom("create", name)
		}
	}
}

// OutOfFiles reports whether an operation met the limit of open files, of the process
// or of the machine. The disk has no part in it.
func OutOfFiles(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// OutOfResources reports whether an operation failed for lack of something that may be
// there again later: disk space, a quota, or a file descriptor.
func OutOfResources(err error) bool {
	return vfs.IsNoSpaceError(err) || errors.Is(err, syscall.EDQUOT) || OutOfFiles(err)
}

// pauseWhenFull waits for a while when a table met a full disk, ballast or not: before
// Start, when no reserve is kept, that is all that keeps Pebble from spinning. A
// database that is being opened so waits until there is room.
func (g *Guard) pauseWhenFull(err error) {
	if !OutOfResources(err) {
		return
	}
	now := time.Now().UnixNano()
	if last := g.lastFullReport.Load(); now-last >= int64(fullReportInterval) && g.lastFullReport.CompareAndSwap(last, now) {
		if OutOfFiles(err) {
			g.logger.Error("out of file descriptors: raise the open file limit", "dir", g.opts.Dir, "err", err)
		} else {
			g.logger.Error("the disk is full; waiting for space to be freed", "dir", g.opts.Dir, "err", err)
		}
	}
	time.Sleep(tableTimeout)
}

func (g *Guard) noRoom(op, name string) error {
	g.refused.Add(1)
	return &os.PathError{Op: op, Path: name, Err: syscall.ENOSPC}
}

// Some file systems find out that the disk is full when they write back what they took
// long ago: at a sync. It must not just be repeated. The kernel may have dropped what it
// could not write, and would call the next sync a success. So a log or a manifest keeps
// what it has written since its last sync, and when there is space all of that is
// written once more, and then synced.

// mostUnsynced is how much of a file is kept. Logs are synced every few KiB; one that
// has more outstanding fails, like the sync itself.
const mostUnsynced = 8 * mib

// unsynced is used by the goroutine that writes a file and syncs it.
type unsynced struct {
	from int64 // in the file, where data belongs
	data []byte
	more bool  // was written than data
	last int64 // bytes that the last sync was for
}

func (u *unsynced) add(p []byte) {
	if u.more = u.more || len(u.data)+len(p) > mostUnsynced; u.more {
		u.data = nil
		return
	}
	u.data = append(u.data, p...)
}

func (u *unsynced) synced(end int64) { *u = unsynced{from: end, data: u.data[:0], last: end - u.from} }

// Sync implements vfs.File.
func (f *guardedFile) Sync() error { return f.sync(f.File.Sync) }

// SyncData implements vfs.File.
func (f *guardedFile) SyncData() error { return f.sync(f.File.SyncData) }

func (f *guardedFile) sync(do func() error) error {
	err := do()
	if f.kind != other { // Pebble writes a table again from the beginning
		f.guard.pauseWhenFull(err)
		return err
	}
	if vfs.IsNoSpaceError(err) && !f.unsynced.more {
		f.guard.makeRoom()
		if _, err = f.File.WriteAt(f.unsynced.data, f.unsynced.from); err == nil {
			err = do()
		}
	}
	if err == nil {
		f.unsynced.synced(f.ahead.written)
	}
	return err
}
