package logstore

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/segments"
)

// fail marks the database dead and tells the owner, once. From then on nothing
// is acknowledged, whatever Fatal does. Any goroutine may call it, Pebble's too
// and with its locks held, so it waits for nothing but Fatal.
func (d *DB) fail(err error) {
	if !d.failing.CompareAndSwap(false, true) {
		return
	}
	d.cause = err
	close(d.dead)
	d.opts.Logger.Error("the log database failed and the node must stop", "err", err)
	d.opts.Fatal(err)
}

// Failed is closed when the database is dead.
func (d *DB) Failed() <-chan struct{} { return d.dead }

func (d *DB) alive() bool {
	select {
	case <-d.dead:
		return false
	default:
		return true
	}
}

// answer hands err to raft, or keeps a caller that has no answer: see "Fatal errors"
// in the package comment.
func (d *DB) answer(err error) error {
	if err == errUnanswered {
		<-d.released
		runtime.Goexit()
	}
	return err
}

// unanswered is the error for callers that are not raft.
func (d *DB) unanswered() error {
	if !d.alive() {
		return kverr.New(kverr.Internal, "logstore: the log database failed: %w", d.cause)
	}
	return kverr.New(kverr.Closed, "logstore: the log database is closed")
}

// events are called with Pebble's locks held.
func (d *DB) events() *pebble.EventListener {
	log, events := d.opts.Logger.With("db", "log"), d.opts.Events
	var lastFull atomic.Int64
	l := &pebble.EventListener{
		BackgroundError: func(err error) {
			events.BackgroundError()
			if !diskspace.OutOfResources(err) {
				d.fail(fmt.Errorf("logstore: background work: %w", err))
				return
			}
			// Pebble tries again at once and for ever; space may come back, and
			// appends fail by themselves when it does not. Once a second is
			// enough to read.
			now := int64(time.Since(d.start)) + 1
			if last := lastFull.Load(); last == 0 || now-last >= int64(time.Second) {
				lastFull.Store(now)
				log.Error("cannot compact the log database: out of disk space or file descriptors", "err", err)
			}
		},
		DataCorruption: func(info pebble.DataCorruptionInfo) {
			events.Corruption()
			d.fail(corrupt(d.opts.Dir, &CorruptError{Detail: info.String()}))
		},
		FlushEnd: d.flushEnded,
		WriteStallBegin: func(info pebble.WriteStallBeginInfo) {
			events.StallBegin()
			log.Warn("write stall began", "reason", info.Reason)
		},
		WriteStallEnd: func() { log.Warn("write stall ended", "after", events.StallEnd()) },
	}
	l.EnsureDefaults(nil)
	return l
}

// guardedFS is the disk as Pebble sees it. A process that ends at Fatal does not
// need it; a test in which Fatal returns could not go on without.
//
// Pebble panics when it cannot write its log or a directory. Here such a failure
// declares the database dead, and Pebble gets no error: nothing is acknowledged any
// more, so that does no harm. A dead database's next log is written to memory only, so
// that what is on disk ends where the failure was.
//
// Pebble repeats a failed flush at once and for ever, and so it does with the statistics of a
// damaged table: the time of a synctest bubble would stand still. So a dead database makes and
// opens no tables until it is closed. (It waits there without a lock of Pebble's, unlike at its logs.)
//
// Other errors are Pebble's to handle, and so are all while the database opens.
type guardedFS struct {
	vfs.FS
	db *DB
}

// Create implements vfs.FS.
func (fs guardedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if isLog(name) {
		return fs.newLog(func() (vfs.File, error) { return fs.FS.Create(name, category) })
	}
	if fs.dead() {
		<-fs.db.released
	}
	return fs.FS.Create(name, category)
}

// ReuseForWrite implements vfs.FS.
func (fs guardedFS) ReuseForWrite(oldname, newname string, category vfs.DiskWriteCategory) (vfs.File, error) {
	reuse := func() (vfs.File, error) { return fs.FS.ReuseForWrite(oldname, newname, category) }
	if isLog(newname) {
		return fs.newLog(reuse)
	}
	return reuse()
}

// Open implements vfs.FS.
func (fs guardedFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if isTable(name) && fs.dead() {
		<-fs.db.released
	}
	return fs.FS.Open(name, opts...)
}

// OpenDir implements vfs.FS.
func (fs guardedFS) OpenDir(name string) (vfs.File, error) {
	f, err := fs.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return guardedFile{f, fs.db}, nil
}

func isLog(name string) bool { return strings.HasSuffix(name, ".log") }

func isTable(name string) bool { return strings.HasSuffix(name, ".sst") }

func (fs guardedFS) dead() bool { return fs.db.opened.Load() && !fs.db.alive() }

func (fs guardedFS) newLog(create func() (vfs.File, error)) (vfs.File, error) {
	if !fs.dead() {
		f, err := create()
		if err == nil {
			return guardedFile{f, fs.db}, nil
		}
		if !fs.db.opened.Load() {
			return nil, err
		}
		fs.db.fail(fmt.Errorf("logstore: create the next log: %w", err))
	}
	return vfs.NewMem().Create("nowhere", vfs.WriteCategoryUnspecified)
}

// guardedFile is a log file or a directory.
type guardedFile struct {
	vfs.File
	db *DB
}

func (f guardedFile) guard(err error) error {
	if err == nil || !f.db.opened.Load() {
		return err
	}
	f.db.fail(fmt.Errorf("logstore: write the log: %w", err))
	return nil
}

// Write implements vfs.File.
func (f guardedFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	if err = f.guard(err); err == nil {
		n = len(p)
	}
	return n, err
}

// Preallocate implements vfs.File. That it fails, as it does where the file system
// cannot do it or the space is short, says nothing about the writes that follow.
func (f guardedFile) Preallocate(offset, length int64) error {
	_ = f.File.Preallocate(offset, length)
	return nil
}

// Sync implements vfs.File.
func (f guardedFile) Sync() error { return f.guard(f.File.Sync()) }

// SyncData implements vfs.File.
func (f guardedFile) SyncData() error { return f.guard(f.File.SyncData()) }

// SyncTo implements vfs.File.
func (f guardedFile) SyncTo(length int64) (bool, error) {
	full, err := f.File.SyncTo(length)
	return full, f.guard(err)
}

// Close implements vfs.File.
func (f guardedFile) Close() error { return f.guard(f.File.Close()) }

// CorruptError says that the database lost or damaged what it had acknowledged.
// Open returns it inside a *kverr.Error of kind Internal. The node must not vote
// with such a log: its data directory has to be wiped, and the node joins as a
// new one.
type CorruptError struct {
	Group uint64 // 0 when it concerns the whole database
	What  string // "last index", "current term", …; empty when Detail says it all
	Have  uint64 // the figure found
	Want  uint64 // the figure that was acknowledged
	// Detail says what is wrong where no two figures can.
	Detail string
}

// Error names the group and the figures.
func (e *CorruptError) Error() string {
	what := e.Detail
	if e.What != "" {
		what = fmt.Sprintf("%s is %d, but %d was acknowledged", e.What, e.Have, e.Want)
	}
	if e.Group == 0 {
		return what
	}
	return fmt.Sprintf("group %d: %s", e.Group, what)
}

const corruptAdvice = "do not start the node with this data: wipe the data directory and join the cluster as a new node, " +
	"but keep a copy until kvctl cluster status is healthy, or if it has replicas in store/set-aside"

func corrupt(dir string, e *CorruptError) error {
	err := kverr.New(kverr.Internal, "logstore: log database in %s is corrupt: %w; %s", dir, e, corruptAdvice)
	err.Shard = e.Group
	return err
}

// explain adds what to do to an error of the segments, and counts damage.
func (d *DB) explain(err error) error {
	if damage, ok := errors.AsType[*segments.DamageError](err); ok {
		d.opts.Events.Corruption()
		return corrupt(d.opts.Dir, &CorruptError{Detail: damage.Error()})
	}
	if errors.Is(err, segments.ErrFormat) {
		return kverr.New(kverr.Format, "logstore: %w: run the version that wrote it", err)
	}
	return err
}

// refusal is an answer to one caller; any other error of the writer is the end.
type refusal struct{ error }

func refuse(kind kverr.Kind, group uint64, format string, args ...any) error {
	err := kverr.New(kind, "logstore: group %d: %w", group, fmt.Errorf(format, args...))
	err.Shard = group
	return refusal{err}
}

// errUnanswered is what submit says when no answer will ever come: the database
// is dead or closed.
var errUnanswered = errors.New("logstore: the log database has failed or is closed")
