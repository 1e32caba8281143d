package diskspace

import (
	"cmp"
	"errors"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/wake"
)

const (
	refreshInterval = time.Second
	// refreshBytes is how much may be written before the free space is asked for again.
	refreshBytes = mib
	// ballastCalm is how long there must have been room before the ballast is written
	// again: who filled the disk may not be done. Where the file system gives space
	// without writing it, the ballast is made at once: the disk may be full again
	// within seconds, and then it is needed.
	ballastCalm = 10 * time.Second
)

// Options configure a Guard.
type Options struct {
	FS  vfs.FS // the disk
	Dir string // on it, where the ballast is kept; it must exist by Start
	// LowBytes is the free space at which Low begins. 0: 5 % of the disk, at least
	// 64 MiB, but no more than a quarter of the disk, and at most 4 GiB. Negative: never.
	LowBytes int64
	// BallastBytes is the size of the ballast. 0: 1 % of the disk, at most 16 MiB.
	// Negative: none.
	BallastBytes int64
	// FullTimeout is how long a write to a full disk waits for space when there is no
	// ballast to delete.
	FullTimeout time.Duration
	// Changed is called after a change of the level, from the guard's goroutine.
	Changed func(Level)
	Logger  *slog.Logger
}

// Status is what a Guard knows of its disk.
type Status struct {
	Level         Level
	Known         bool   // the disk reports its free space
	Free, Total   uint64 // bytes, when last read; Free is without the ballast that is to be made again
	LowAt         uint64
	CriticalAt    uint64
	Ballast       uint64 // bytes it takes up now
	FullHits      uint64 // writes that met a full disk and were repeated
	TablesRefused uint64 // tables that were refused the reserve

	// ExpendableRoom is how much the expendable files may take in all. Free includes their size.
	ExpendableRoom uint64

	Inodes Inodes
}

// Guard watches one disk. Safe for concurrent use.
type Guard struct {
	opts   Options
	logger *slog.Logger
	fs     vfs.FS // the disk behind OnDiskFull
	limits atomic.Pointer[limits]

	level          atomic.Int32
	byteLevel      atomic.Int32  // by the bytes alone
	avail          atomic.Uint64 // what the disk says
	free           atomic.Uint64 // the same, plus the expendable files, less the ballast while that is deleted
	total          atomic.Uint64
	unseen         atomic.Int64 // bytes written since free was asked for
	ballast        atomic.Uint64
	spent          atomic.Bool               // the ballast was deleted and is to be made again
	fullSince      atomic.Pointer[time.Time] // since when no write has a chance; nil while one has
	full           atomic.Uint64
	refused        atomic.Uint64
	started        atomic.Bool
	forcing        atomic.Int32 // see ForceFlushes
	lastFullReport atomic.Int64 // when a wait for room was last reported, in ns since 1970
	unknown        atomic.Bool  // the disk does not report its free space
	usageFailed    atomic.Bool  // it did, and fails to
	quota          atomic.Bool  // a quota is used up, see quota.go
	left           atomic.Int64 // what it leaves
	measuring      sync.Mutex
	refreshing     sync.Mutex
	wake           chan struct{} // capacity 1: the level has changed
	stop           chan struct{}
	loop           sync.WaitGroup
	closedOnce     sync.Once

	compactionFailed atomic.Bool // for lack of space, since the last one began

	expendable atomic.Pointer[Expendable]
	shedding   sync.Mutex

	inodes atomic.Pointer[Inodes]
	spares [maxSpares]atomic.Bool // which of the files that reserve an inode exist
}

// New returns a guard that has read the free space once. It watches nothing before Start.
func New(o Options) *Guard {
	g := &Guard{opts: o, logger: o.Logger, wake: make(chan struct{}, 1), stop: make(chan struct{})}
	if g.logger == nil {
		g.logger = slog.New(slog.DiscardHandler)
	}
	g.limits.Store(&limits{})
	g.inodes.Store(&Inodes{})
	shedding := vfs.OnDiskFull(vfs.OnDiskFull(quotaFS{o.FS, g}, g.freeSome), g.shedWhenFull)
	// A write is repeated once, and once more when others took what the ballast gave.
	g.fs = vfs.OnDiskFull(vfs.OnDiskFull(shedding, g.makeRoom), g.makeRoom)
	g.refresh()
	return g
}

// Start begins to watch, and keeps tables off the reserve from now on.
func (g *Guard) Start() {
	if g.unknown.Load() {
		return
	}
	g.refresh()
	g.findBallast()
	g.started.Store(true)
	g.loop.Go(g.run)
}

// Close ends the watching and waits for it. Tables may use the reserve again.
func (g *Guard) Close() {
	g.closedOnce.Do(func() { close(g.stop) })
	g.loop.Wait()
	g.started.Store(false)
}

// Level says which writes the node may accept, as of the last reading.
func (g *Guard) Level() Level { return Level(g.level.Load()) }

// Room reports whether so many more bytes would leave the disk above Critical.
func (g *Guard) Room(bytes uint64) bool {
	free, critical := g.free.Load(), g.limits.Load().critical
	return g.unknown.Load() || free >= critical && free-critical >= bytes && g.inodes.Load().Level < Critical
}

// Status returns what is known.
func (g *Guard) Status() Status {
	l, free := g.limits.Load(), g.free.Load()
	return Status{
		Level: g.Level(), Known: !g.unknown.Load() && g.total.Load() > 0, Free: free, Total: g.total.Load(),
		LowAt: l.low, CriticalAt: l.critical, Ballast: g.ballast.Load(),
		FullHits: g.full.Load(), TablesRefused: g.refused.Load(), ExpendableRoom: l.expendableRoom(free),
		Inodes: *g.inodes.Load(),
	}
}

// refresh asks the disk for its free space and sets the level. If somebody else is at it,
// that will do.
func (g *Guard) refresh() {
	if g.refreshing.TryLock() {
		defer g.refreshing.Unlock()
		g.refreshLocked()
	}
}

// refreshNow waits for a refresh that is under way, which may have asked the disk too
// early for the caller, and does another.
func (g *Guard) refreshNow() {
	g.refreshing.Lock()
	defer g.refreshing.Unlock()
	g.refreshLocked()
}

func (g *Guard) refreshLocked() {
	g.unseen.Store(0)
	expendable := g.expendableBytes() // first, so that a deletion in between does not look like lost space
	usage, err := g.opts.FS.GetDiskUsage(g.opts.Dir)
	switch {
	case errors.Is(err, vfs.ErrUnsupported):
		g.unknown.Store(true)
		return
	case err != nil:
		if !g.usageFailed.Swap(true) {
			g.logger.Warn("could not read the free disk space; using the last known value", "dir", g.opts.Dir, "err", err)
		}
		if g.total.Load() == 0 { // nothing is known: the first failing write will show it
			g.avail.Store(math.MaxUint64)
			g.free.Store(math.MaxUint64)
		}
		return
	}
	g.usageFailed.Store(false)
	l := limitsFor(usage.TotalBytes, g.opts.LowBytes, g.opts.BallastBytes)
	g.limits.Store(&l)
	avail := g.quotaFree(usage.AvailBytes)
	free := avail + expendable
	if g.spent.Load() { // what it gave is for what cannot be refused
		free -= min(free, l.ballast)
	}
	g.total.Store(usage.TotalBytes)
	g.avail.Store(avail)
	g.free.Store(free)
	g.refreshInodesLocked()
	if g.mayRetry() {
		g.fullSince.Store(nil)
	}
	byBytes := l.levelAt(free, Level(g.byteLevel.Load()))
	g.byteLevel.Store(int32(byBytes))
	if now := max(byBytes, g.inodes.Load().Level); now != g.Level() {
		g.level.Store(int32(now))
		wake.Up(g.wake)
	}
}

// wrote notes bytes that the disk has taken.
func (g *Guard) wrote(n int) {
	if g.quota.Load() {
		g.left.Add(-int64(n))
	}
	if g.unseen.Add(int64(n)) >= refreshBytes {
		g.refresh()
		g.shedIfShort()
	}
}

// run reads the free space each second, reports changes of the level, and makes the
// ballast.
func (g *Guard) run() {
	tick := time.NewTicker(refreshInterval)
	defer tick.Stop()
	var reported Level
	measured := time.Now()    // what a quota leaves
	roomySince := time.Time{} // zero: there is no room, or the ballast is there
	if g.ballast.Load() == 0 && !g.spent.Load() {
		roomySince = time.Now().Add(-ballastCalm) // the first one need not wait
	}
	for {
		if level := g.Level(); level != reported {
			g.report(reported, level)
			reported = level
		}
		g.tendSpares()
		switch l := g.limits.Load(); {
		case g.quota.Load():
			if time.Since(measured) >= quotaInterval {
				g.measureQuota()
				measured = time.Now()
			}
		case l.ballast == 0 || g.ballast.Load() > 0:
			roomySince = time.Time{}
		case !l.roomy(g.avail.Load() + min(g.expendableBytes(), l.floor)), g.inodes.Load().Level > OK:
			roomySince = time.Time{}
		case roomySince.IsZero():
			roomySince = time.Now()
			g.makeBallast(l.ballast, false)
		case time.Since(roomySince) >= ballastCalm:
			g.makeBallast(l.ballast, true)
			roomySince = time.Time{}
		}
		select {
		case <-g.stop:
			return
		case <-g.wake:
		case <-tick.C:
			g.refresh()
		}
	}
}

func (g *Guard) report(was, now Level) {
	s := g.Status()
	args := []any{"level", now.String(), "was", was.String(), "dir", g.opts.Dir,
		"free_bytes", s.Free, "total_bytes", s.Total, "low_at", s.LowAt, "critical_at", s.CriticalAt}
	if s.Inodes.Known {
		args = append(args, "free_inodes", s.Inodes.Free, "low_inodes", s.Inodes.LowAt)
	}
	switch now {
	case OK:
		g.logger.Info("disk space has recovered: all writes are accepted again", args...)
	case Low:
		g.logger.Warn("disk space is low: shards led by this node reject new values; reads and deletes still work", args...)
	case Critical:
		g.logger.Error("disk space is critical: this node rejects nearly all writes; free disk space in its data directory", args...)
	}
	if g.opts.Changed != nil {
		g.opts.Changed(now)
	}
}

// Level says which writes a node may still accept.
type Level int32

// The levels.
const (
	OK       Level = iota
	Low            // no new data of clients
	Critical       // nothing that can be refused
)

// String names the level.
func (l Level) String() string {
	switch l {
	case OK:
		return "ok"
	case Low:
		return "low"
	case Critical:
		return "critical"
	}
	return "unknown"
}

const (
	mib = 1 << 20
	gib = 1 << 30

	lowestLow      = 64 * mib // a compaction writes before it gives back what it read
	highestLow     = 4 * gib  // more would waste large disks
	lowShare       = 20       // of the disk: 5 %
	ballastShare   = 100      // of the disk: 1 %
	largestBallast = 16 * mib // enough for minutes of essential writes; an empty node has it too
	lastBytes      = 8 * mib  // of the reserve, which flushes may not have either
	hysteresis     = 4        // a level ends a quarter of its bound above it
)

// limits are the bounds of one disk.
type limits struct {
	low, critical, reserve uint64
	ballast                uint64
	headroom               uint64 // what expendable files leave free
	floor                  uint64 // what they may take of the headroom
}

// limitsFor chooses the bounds for a disk of this size. low and ballast are what
// was asked for; low 0 and ballast 0 mean a share of the disk, negative is none.
func limitsFor(total uint64, low, ballast int64) limits {
	var l limits
	switch {
	case ballast > 0:
		l.ballast = uint64(ballast)
	case ballast == 0:
		l.ballast = min(total/ballastShare, largestBallast)
	}
	defaultLow := min(max(total/lowShare, lowestLow), highestLow, total/4)
	switch {
	case low > 0:
		l.low = uint64(low)
	case low == 0:
		l.low = defaultLow
	}
	l.critical = l.low / 2
	l.reserve = l.low / 4
	l.headroom = 2*cmp.Or(l.low, defaultLow) + l.ballast
	l.floor = cmp.Or(l.low, defaultLow) / 2
	return l
}

// levelAt is the level for so much free space, coming from level was.
func (l limits) levelAt(free uint64, was Level) Level {
	below := func(bound uint64, since Level) bool {
		if was >= since {
			bound += bound / hysteresis
		}
		return free < bound
	}
	switch {
	case below(l.critical, Critical):
		return Critical
	case below(l.low, Low):
		return Low
	}
	return OK
}

// roomy reports whether the ballast can be made without a level being near.
func (l limits) roomy(avail uint64) bool { return avail >= l.low+l.low/hysteresis+l.ballast }
