package diskspace

import "cmp"

// This file takes space back from files that the node can do without.

// maxShedBytes bounds how much is deleted while a write waits.
const maxShedBytes = 64 * mib

// Expendable is a set of files whose space counts as free. They must not be written through Guard.FS,
// and their owner should keep them within Status.ExpendableRoom.
type Expendable interface {
	// Bytes returns their size, and must not block.
	Bytes() int64
	// Shed deletes at least so many bytes if it can, and returns how many it has deleted.
	Shed(bytes int64) int64
}

// SetExpendable replaces the expendable files. It must be called before Start.
func (g *Guard) SetExpendable(files Expendable) {
	g.expendable.Store(&files)
	g.byteLevel.Store(int32(OK)) // a level that ignored the files must not last by hysteresis
	g.refreshNow()
	g.shedIfShort()
}

func (g *Guard) expendableBytes() uint64 {
	if files := g.expendable.Load(); files != nil {
		return uint64((*files).Bytes())
	}
	return 0
}

// expendableRoom leaves the files a part of any free space, because a recording needs the newest changes
// to survive a crash (AD7).
func (l limits) expendableRoom(free uint64) uint64 {
	return max(free-min(free, l.headroom), min(free/2, l.floor))
}

// shedIfShort keeps ahead of writes that fill the disk faster than the owner of the files notices.
func (g *Guard) shedIfShort() {
	// What the owner has deleted since the disk was asked must not be deleted again.
	free, l := g.free.Load(), g.limits.Load()
	headroom := max(free-l.expendableRoom(free), 2*openBytes)
	avail := max(g.avail.Load(), free-min(free, g.expendableBytes()))
	if g.unknown.Load() || avail >= headroom/2 || !g.shedding.TryLock() {
		return
	}
	defer g.shedding.Unlock()
	g.shed(headroom - avail)
}

// freeSome is the first response to a full disk. It keeps the newer half of the files.
func (g *Guard) freeSome() {
	g.refreshNow()
	if g.inodes.Load().fewerThan(workingInodes) && g.releaseSpares() {
		return
	}
	g.shed(min(g.expendableBytes()/2, g.limits.Load().headroom))
}

// shedWhenFull is called when that was not enough, before the ballast is spent.
func (g *Guard) shedWhenFull() { g.shed(cmp.Or(g.limits.Load().headroom, maxShedBytes)) }

func (g *Guard) shed(bytes uint64) {
	files := g.expendable.Load()
	if files == nil || bytes == 0 {
		return
	}
	freed := (*files).Shed(int64(min(bytes, maxShedBytes)))
	if freed > 0 {
		g.quota.Store(false) // without these files, it would not have been reached yet
		g.refreshNow()
	}
}
