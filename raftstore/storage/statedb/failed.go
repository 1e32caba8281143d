package statedb

import (
	"fmt"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// idleWhenFailed makes no tables and writes no manifest for an owner that has failed
// until that stops, and then only every idlePace. Pebble repeats a failed flush at once
// and for ever; a process that ends at Fatal does not care, but where Fatal returns, in
// tests, it would spin and a bubble's time stand still. Pebble holds the manifest's lock
// meanwhile, which whoever closes a snapshot needs too, and a stop waits for them: so it
// must come free now and then. While Pebble opens it holds the main mutex, so nothing
// waits then (M1).
type idleWhenFailed struct {
	vfs.FS
	db *DB
}

func (fs idleWhenFailed) wait() {
	if !fs.db.open.Load() || !isClosed(fs.db.opts.Failed) {
		return
	}
	select {
	case <-fs.db.opts.Stopping:
	case <-fs.db.life.Done(): // without a stop, when the store could not be opened whole
	}
	select {
	case <-fs.db.life.Done():
	case <-time.After(idlePace):
	}
}

// idlePace is how long the database waits before it fails again, once its failed owner
// stops.
const idlePace = 10 * time.Millisecond

// Create implements vfs.FS.
func (fs idleWhenFailed) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	fs.wait()
	f, err := fs.FS.Create(name, category)
	if err == nil && strings.HasPrefix(fs.PathBase(name), "MANIFEST-") {
		return idleFile{f, fs}, nil // a flush of nothing writes here only
	}
	return f, err
}

// OpenDir implements vfs.FS.
func (fs idleWhenFailed) OpenDir(name string) (vfs.File, error) {
	f, err := fs.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return idleFile{f, fs}, nil
}

// idleFile is a manifest or a directory. What fails there is the end of the store:
// Pebble would repeat it at once, a manifest's write even from memory, without
// asking the disk again.
type idleFile struct {
	vfs.File
	fs idleWhenFailed
}

func (f idleFile) check(err error) error {
	if err != nil {
		f.fs.db.opts.Fatal(fmt.Errorf("raftstore: state database: write the manifest or its directory: %w", err))
		f.fs.wait()
	}
	return err
}

// Write implements vfs.File.
func (f idleFile) Write(p []byte) (int, error) {
	f.fs.wait()
	n, err := f.File.Write(p)
	return n, f.check(err)
}

// Sync implements vfs.File.
func (f idleFile) Sync() error {
	f.fs.wait()
	return f.check(f.File.Sync())
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}
