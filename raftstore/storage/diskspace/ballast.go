package diskspace

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
)

const (
	ballastName = "ballast"
	// ballastChunk is written at a time, so that writing a large ballast can be
	// interrupted.
	ballastChunk = mib
	// openBytes is what must be free to open databases.
	openBytes = mib
	// worthRepeating is how much must be free for a write to be repeated that met a
	// full disk: the largest entry.
	worthRepeating = 256 << 10
	fullRecheck    = 100 * time.Millisecond
)

func (g *Guard) ballastPath() string { return g.opts.FS.PathJoin(g.opts.Dir, ballastName) }

// findBallast takes what an earlier process left. One of another size is made again.
func (g *Guard) findBallast() {
	info, err := g.opts.FS.Stat(g.ballastPath())
	if err != nil {
		return
	}
	if want := g.limits.Load().ballast; uint64(info.Size()) == want && want > 0 {
		g.ballast.Store(want)
		return
	}
	g.dropBallast()
}

func (g *Guard) dropBallast() {
	if err := g.opts.FS.Remove(g.ballastPath()); err != nil && !errors.Is(err, os.ErrNotExist) {
		g.logger.Warn("could not remove the ballast file", "path", g.ballastPath(), "err", err)
		return
	}
	g.left.Add(int64(g.ballast.Swap(0)))
}

// makeRoom is called by the file system when a write met a full disk, before it
// repeats the write. All other writes wait meanwhile. Where there is no ballast, or other
// processes took its space, it waits a while for space: the write is repeated only once,
// and one of a log that fails ends the process.
func (g *Guard) makeRoom() {
	g.spendBallast()
	if !g.mayRetry() {
		g.awaitSpace()
	}
}

func (g *Guard) spendBallast() {
	g.full.Add(1)
	g.spent.Store(true)
	g.dropBallast()
	g.refreshNow()
	wake.Up(g.wake)
}

// mayRetry reports whether a write that met a full disk has a chance now.
func (g *Guard) mayRetry() bool {
	need := uint64(worthRepeating)
	if b := g.limits.Load().ballast; b > 0 {
		need = min(need, b/2)
	}
	return g.unknown.Load() || g.avail.Load() >= need && !g.inodes.Load().fewerThan(1)
}

// awaitSpace waits until a write has a chance, within FullTimeout from when none had.
func (g *Guard) awaitSpace() {
	if g.opts.FullTimeout <= 0 {
		return
	}
	now := time.Now()
	since := g.fullSince.Load()
	if since == nil && g.fullSince.CompareAndSwap(nil, &now) {
		g.logger.Error("the disk is full and there is no ballast file: the node will exit unless space is freed in time",
			"dir", g.opts.Dir, "for", g.opts.FullTimeout)
	}
	if since = g.fullSince.Load(); since == nil {
		return // space came
	}
	tick := time.NewTicker(fullRecheck)
	defer tick.Stop()
	timeout := time.NewTimer(g.opts.FullTimeout - now.Sub(*since))
	defer timeout.Stop()
	for {
		select {
		case <-tick.C:
			if g.quota.Load() {
				g.measureQuota()
			}
			if g.refresh(); g.mayRetry() {
				return
			}
		case <-timeout.C:
			return
		case <-g.stop:
			return
		}
	}
}

// MayOpen reports whether there is room to open databases at all: each writes a few
// small files first, and ends in the middle of it on a full disk. It gives the
// ballast for them.
func (g *Guard) MayOpen() error {
	if g.unknown.Load() || g.avail.Load() >= openBytes {
		return g.mayOpenFiles()
	}
	g.spendBallast()
	if free := g.avail.Load(); free < openBytes {
		return &kverr.Error{Kind: kverr.NoSpace, Message: fmt.Sprintf(
			"%d bytes are free on the disk of %s, but at least %d are needed to start: free disk space", free, g.opts.Dir, openBytes)}
	}
	return g.mayOpenFiles()
}

// makeBallast is called by the guard's goroutine when there is room. Unless it may
// be written, it is made only if the file system gives the space at once.
func (g *Guard) makeBallast(size uint64, written bool) {
	owed := g.spent.Swap(false)
	err := g.writeBallast(size, written)
	switch {
	case err == nil:
	case errors.Is(err, errMustBeWritten):
		g.spent.Store(owed)
		g.dropBallast()
		return
	default:
		g.logger.Warn("could not create the ballast file; will retry", "path", g.ballastPath(), "bytes", size, "err", err)
		g.dropBallast()
		return
	}
	g.ballast.Store(size)
	g.logger.Info("created the ballast file, a reserve that is deleted when the disk is full", "path", g.ballastPath(), "bytes", size)
	g.refresh()
}

var (
	errNoRoom        = errors.New("not enough free space remains")
	errMustBeWritten = errors.New("the file system does not support preallocation")
)

func (g *Guard) writeBallast(size uint64, written bool) (err error) {
	f, err := g.opts.FS.Create(g.ballastPath(), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	switch {
	case g.allocate(f, size):
		_, err = f.WriteAt([]byte{1}, int64(size)-1)
	case !written:
		return errMustBeWritten
	default:
		err = g.fill(f, size)
	}
	return errors.Join(err, f.Sync())
}

// allocate asks the file system for the space without writing it, and reports whether
// the free space has shrunk: some file systems only note the size.
func (g *Guard) allocate(f vfs.File, size uint64) bool {
	g.refresh()
	before := g.avail.Load()
	if err := f.Preallocate(0, int64(size)); err != nil {
		return false
	}
	g.refresh()
	return g.avail.Load()+size-size/10 <= before
}

// fill writes random bytes, which no file system can compress.
func (g *Guard) fill(f vfs.File, size uint64) error {
	chunk := make([]byte, ballastChunk)
	rng := rand.NewChaCha8([32]byte{})
	for left := size; left > 0; {
		g.refresh()
		select {
		case <-g.stop:
			return errNoRoom
		default:
		}
		if g.spent.Load() || g.Level() > OK {
			return errNoRoom
		}
		n := min(left, uint64(len(chunk)))
		_, _ = rng.Read(chunk[:n]) // never fails
		if _, err := f.Write(chunk[:n]); err != nil {
			return err
		}
		left -= n
	}
	return nil
}
