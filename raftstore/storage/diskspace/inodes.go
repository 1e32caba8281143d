package diskspace

import (
	"errors"
	"os"
	"strconv"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/platform"
)

// This file counts inodes as space, and keeps empty files as their ballast (AD6).

const (
	lowestLowInodes  = 256
	highestLowInodes = 4096

	sparesDir = "ballast-inodes"
	maxSpares = 64
	// workingInodes are enough to open the databases, or to replace a few files at once.
	workingInodes = 16
)

// Inodes is what a Guard knows about the number of files that its disk can hold.
type Inodes struct {
	Known       bool  // the file system reports a limit
	Level       Level // by the inodes alone
	Free, LowAt uint64

	reserve uint64 // the number of spare files, unless the ballast is turned off
}

// inodeCounter is a simulated disk with a limited number of files.
type inodeCounter interface{ Inodes() (free, total uint64) }

func countInodes(fs vfs.FS, dir string) (free, total uint64, err error) {
	for ; fs != nil; fs = fs.Unwrap() {
		if counter, ok := fs.(inodeCounter); ok {
			free, total = counter.Inodes()
			return free, total, nil
		}
		if fs == vfs.Default {
			return platform.Inodes(dir)
		}
	}
	return 0, 0, nil
}

// refreshInodesLocked keeps the last known values after an error, as for the bytes.
func (g *Guard) refreshInodesLocked() {
	free, total, err := countInodes(g.opts.FS, g.opts.Dir)
	if err != nil {
		return
	}
	was := g.inodes.Load()
	// A file system without a limit may report no total, a free count of -1, or one that is always 0.
	if total == 0 || free > total || free == 0 && !was.Known {
		g.inodes.Store(&Inodes{})
		return
	}
	low := min(max(total/lowShare, lowestLowInodes), highestLowInodes, total/4)
	now := Inodes{Known: true, Free: free, reserve: min(low/4, maxSpares)}
	if g.opts.LowBytes >= 0 {
		now.LowAt, now.Level = low, limits{low: low, critical: low / 2}.levelAt(free, was.Level)
	}
	g.inodes.Store(&now)
}

// fewerThan reports whether fewer than n inodes are known to be free.
func (i *Inodes) fewerThan(n uint64) bool { return i.Known && i.Free < n }

// inodesBelow reports whether the free and the spare inodes are less than 1/part of the reserve.
func (g *Guard) inodesBelow(part uint64) bool {
	i := g.inodes.Load()
	return i.fewerThan(i.reserve) && i.Free+g.countSpares() < i.reserve/part
}

// refusesInode leaves the last inodes to logs and manifests, in the same order as the last bytes.
func (g *Guard) refusesInode(k kind) bool {
	switch k {
	case table:
		return g.inodesBelow(1)
	case flush:
		return g.inodesBelow(2)
	case compaction:
		return g.inodesBelow(4)
	}
	return false
}

func (g *Guard) sparePath(n int) string {
	return g.opts.FS.PathJoin(g.opts.Dir, sparesDir, strconv.Itoa(n))
}

func (g *Guard) countSpares() (count uint64) {
	for n := range g.spares {
		if g.spares[n].Load() {
			count++
		}
	}
	return count
}

// findSpares adopts the files of an earlier process.
func (g *Guard) findSpares() {
	names, _ := g.opts.FS.List(g.opts.FS.PathJoin(g.opts.Dir, sparesDir)) // otherwise they are created again
	for _, name := range names {
		if n, err := strconv.Atoi(name); err == nil && n >= 0 && n < maxSpares {
			g.spares[n].Store(true)
		}
	}
}

// tendSpares creates the spare files while there is room. Without room it releases up to half of
// them early, because the history and the node's own small files are not written through the guard.
func (g *Guard) tendSpares() {
	i, spares := g.inodes.Load(), g.countSpares()
	roomy := g.Level() == OK && i.Free >= i.LowAt+i.LowAt/hysteresis+2*i.reserve
	switch {
	case i.fewerThan(workingInodes/2) && spares > i.reserve/2:
		g.releaseSpares()
	case roomy && spares < i.reserve && g.opts.BallastBytes >= 0:
		if err := g.makeSpares(int(i.reserve)); err != nil {
			g.logger.Debug("could not reserve inodes; will retry", "dir", g.opts.Dir, "err", err)
		}
	}
}

func (g *Guard) makeSpares(count int) error {
	if err := g.opts.FS.MkdirAll(g.opts.FS.PathJoin(g.opts.Dir, sparesDir), 0o700); err != nil {
		return err
	}
	for n := range count {
		if g.spares[n].Load() {
			continue
		}
		if err := g.createEmpty(g.sparePath(n)); err != nil {
			return err
		}
		g.spares[n].Store(true)
	}
	return nil
}

func (g *Guard) createEmpty(path string) error {
	f, err := g.opts.FS.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	return f.Close()
}

// releaseSpares frees only a few inodes at a time, because another process may take them.
func (g *Guard) releaseSpares() (released bool) {
	for n, left := 0, workingInodes; n < maxSpares && left > 0; n++ {
		if !g.spares[n].Swap(false) {
			continue
		}
		if err := g.opts.FS.Remove(g.sparePath(n)); err == nil {
			released, left = true, left-1
		} else if !errors.Is(err, os.ErrNotExist) {
			g.logger.Warn("could not remove a file that reserves an inode", "path", g.sparePath(n), "err", err)
		}
	}
	g.refreshNow()
	return released
}

// mayOpenFiles is the part of MayOpen for inodes.
func (g *Guard) mayOpenFiles() error {
	g.findSpares()
	if g.lacksWorkingInodes() {
		g.releaseSpares()
	}
	if g.lacksWorkingInodes() {
		g.shedWhenFull()
	}
	if g.lacksWorkingInodes() {
		return kverr.New(kverr.NoSpace, "%d inodes are free on the disk of %s, but at least %d are needed to start: delete other files",
			g.inodes.Load().Free, g.opts.Dir, workingInodes)
	}
	return nil
}

// lacksWorkingInodes tries to create a file if the count is 0, which may also mean that there is no limit.
func (g *Guard) lacksWorkingInodes() bool {
	free, total, err := countInodes(g.opts.FS, g.opts.Dir)
	if err != nil || total == 0 || free > 0 {
		return g.inodes.Load().fewerThan(workingInodes)
	}
	probe := g.opts.FS.PathJoin(g.opts.Dir, "inode-probe")
	err = g.createEmpty(probe)
	if err == nil {
		err = g.opts.FS.Remove(probe)
	}
	return vfs.IsNoSpaceError(err)
}
