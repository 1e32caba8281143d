package backupjob

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/moby/sys/mountinfo"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/membership/identity"
)

const (
	// maxFileOperations bounds the threads that one hung mount can block.
	maxFileOperations = 16
	// mountTableAge is how old the knowledge of a directory's mounts may be.
	mountTableAge = time.Second
	// replacedAfter is how often an operation that has not returned checks whether its mount was replaced.
	replacedAfter = 10 * time.Second
)

// directory protects a node from a location in its file system.
type directory struct {
	path       string
	mountTable func() []*mountinfo.Info

	mu       sync.Mutex
	resolved string // path without symbolic links, as of the last operation that could follow them
	current  *mount
	readAt   time.Time
}

// mount is what a directory's path leads through at one time. Operations that hang stay in it when an operator
// unmounts it lazily, so its successor must not wait for them.
type mount struct {
	entries []mountinfo.Info // of the mount points at and above the directory, from the top down
	running chan struct{}    // a semaphore
}

func newDirectory(path string, mountTable func() []*mountinfo.Info) *directory {
	return &directory{path: path, mountTable: mountTable, resolved: filepath.Clean(path)}
}

// readMountTable returns nothing if the table is unknown. Except on Linux, reading it can hang with a mount.
func readMountTable() []*mountinfo.Info {
	if runtime.GOOS != "linux" {
		return nil
	}
	table, _ := mountinfo.GetMounts(nil) // a container may lack /proc
	return table
}

// mount does not access the directory.
func (d *directory) mount() *mount {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.current != nil && time.Since(d.readAt) < mountTableAge {
		return d.current
	}
	d.readAt = time.Now()
	var entries []mountinfo.Info
	for _, entry := range d.mountTable() {
		if strings.HasPrefix(d.resolved+"/", strings.TrimSuffix(entry.Mountpoint, "/")+"/") {
			entries = append(entries, *entry)
		}
	}
	slices.SortStableFunc(entries, func(a, b mountinfo.Info) int { return len(a.Mountpoint) - len(b.Mountpoint) })
	same := func(a, b mountinfo.Info) bool { return a.ID == b.ID && a.Major == b.Major && a.Minor == b.Minor }
	if d.current == nil || !slices.EqualFunc(entries, d.current.entries, same) {
		d.current = &mount{entries: entries, running: make(chan struct{}, maxFileOperations)}
	}
	return d.current
}

// guard abandons an operation when ctx ends, or when its mount has been replaced. A system call on a dead
// network file system cannot be interrupted, and must not keep the node from stopping.
func (d *directory) guard(ctx context.Context, operation func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // an abandoned operation that has not begun must not begin later
	in := d.mount()
	slots := in.running // nil once the operation has one
	done := make(chan error, 1)
	for {
		select {
		case slots <- struct{}{}:
			slots = nil
			go func() {
				defer func() { <-in.running }()
				done <- d.run(ctx, operation)
			}()
		case err := <-done:
			return err
		case <-time.After(replacedAfter):
			if d.mount() != in {
				return kverr.New(kverr.Unavailable, "the file system of %s was replaced while an operation waited for it", d.path)
			}
		case <-ctx.Done():
			if slots != nil && len(slots) == cap(slots) {
				return fmt.Errorf("%w: %d earlier operations still wait for the file system of %s; "+
					"make it respond or replace its mount, and restart this node if that does not help", context.Cause(ctx), cap(slots), d.path)
			}
			return context.Cause(ctx)
		}
	}
}

// run has the calls that can hang.
func (d *directory) run(ctx context.Context, operation func(context.Context) error) error {
	if resolved, err := filepath.EvalSymlinks(d.path); err == nil {
		d.resolve(resolved)
	}
	if dataDir, inside := identity.Enclosing(d.path); inside {
		return fmt.Errorf("%s is the data directory of a node: choose a location outside it", dataDir)
	}
	if _, err := os.Stat(filepath.Dir(filepath.Clean(d.path))); err != nil {
		return fmt.Errorf("%w; check the path, or create or mount its parent directory", err)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return operation(ctx)
}

func (d *directory) resolve(resolved string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if resolved != d.resolved {
		d.resolved = resolved
		d.readAt = time.Time{}
	}
}

// staleOptions let NFS answer a listing from its cache. Linux also shows softreval for softerr, which implies it.
var staleOptions = map[string]string{"nocto": "nocto", "softreval": "softreval or softerr"}

// mounted is a location in a directory.
type mounted struct {
	guarded
	dir *directory
}

// CheckFresh fails if the options of the mount allow outdated listings. It does not access the directory.
func (m mounted) CheckFresh() error {
	entries := m.dir.mount().entries
	if len(entries) == 0 {
		return nil
	}
	own := entries[len(entries)-1]
	for option := range strings.SplitSeq(own.VFSOptions, ",") {
		if name, stale := staleOptions[option]; stale {
			return kverr.New(kverr.Conflict, "%s is mounted with %s, which can hide a promotion: mount it without that option", own.Mountpoint, name)
		}
	}
	return nil
}
