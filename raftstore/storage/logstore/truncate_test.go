package logstore

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/internal/kverr"
)

// sized makes entries whose data has a given size.
func sized(index uint64, count, size int) []*raft.Log {
	logs := entries(index, count, 5)
	for _, l := range logs {
		l.Data = make([]byte, size)
	}
	return logs
}

func TestL5_TruncateKeepsWhatItIsTold(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := openDisk(t, fs)
	g := createLog(t, d, 7)
	for i := range uint64(100) {
		must(t, g.StoreLogs(sized(11+i, 1, 10_000)))
	}
	if got := g.Bytes(); got < 1_000_000 || got > 1_010_000 {
		t.Errorf("%d bytes of log", got)
	}
	cut := g.TruncationPoint(300_000)
	if cut < 78 || cut > 80 {
		t.Errorf("truncation point %d", cut)
	}
	must(t, g.Truncate(cut))
	if first(t, g) != cut || g.Bytes() < 300_000 || g.Bytes() > 330_000 {
		t.Errorf("truncated to %d, %d bytes left", first(t, g), g.Bytes())
	}
	must(t, g.Truncate(20)) // below what is truncated already
	wantEntries(t, g, cut, sized(cut, int(111-cut), 10_000))
	must(t, g.StoreLogs(sized(111, 1, 10))) // makes it durable
	again := openDisk(t, crashed(fs))
	if first(t, again.Group(7)) != cut {
		t.Errorf("after a crash the log begins at %d", first(t, again.Group(7)))
	}
	if got := again.Info(7).Bytes; got < 200_000 || got > 500_000 || again.Group(7).Bytes() != got || again.Stats().LogBytes != got {
		t.Errorf("%d bytes estimated for 310,000", got)
	}
	if got := again.Group(7).TruncationPoint(100_000); got < 95 || got > 106 {
		t.Errorf("estimated truncation point %d", got)
	}
	must(t, g.Truncate(1000)) // past the end
	wantEntries(t, g, 111, sized(111, 1, 10))
	if g.Bytes() != 0 {
		t.Errorf("%d bytes in an empty log", g.Bytes())
	}
	must(t, d.Group(8).Truncate(50)) // no log
	if d.Info(8).Exists || d.Group(8).TruncationPoint(0) != 0 || d.Group(8).Bytes() != 0 {
		t.Error("a truncation made a group")
	}
}

func TestL5_PinsHoldTruncations(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := openDisk(t, fs)
	g := createLog(t, d, 7)
	logs := entries(11, 100, 5)
	must(t, g.StoreLogs(logs))
	releaseHigh := g.Pin(60)
	releaseLow := g.Pin(40)
	must(t, g.Truncate(90))
	wantEntries(t, g, 39, logs[28:])
	must(t, g.DeleteRange(first(t, g), 90)) // raft's own, too
	wantEntries(t, g, 39, logs[28:])
	releaseLow()
	releaseLow()
	must(t, g.Truncate(90))
	wantEntries(t, g, 59, logs[48:])
	below := g.Pin(1) // all that is still there
	must(t, g.Truncate(90))
	releaseHigh()
	must(t, g.Truncate(90))
	wantEntries(t, g, 59, logs[48:])
	below()
	must(t, g.Truncate(90))
	wantEntries(t, g, 90, logs[79:])
}

func TestL5_PinnedBytesIsWhatPinsCost(t *testing.T) {
	d := mustOpen(t, options(t, vfs.NewMem()))
	defer mustClose(t, d)
	g := createLog(t, d, 7)
	for i := range uint64(100) {
		must(t, g.StoreLogs(sized(11+i, 1, 10_000)))
	}
	held := func(when string, want int64) {
		t.Helper()
		if got := g.PinnedBytes(); got < want || got > want+want/50 {
			t.Errorf("%s: pins hold %d bytes, want about %d", when, got, want)
		}
	}
	release := g.Pin(30)
	held("nothing was to go", 0)
	must(t, g.Truncate(25))
	held("pins were not in the way", 0)
	must(t, g.Truncate(100))
	held("from 30 to 100", 710_000)
	release()
	must(t, g.Truncate(100))
	held("after the release", 0)
}

// A transfer pins what it will need while a truncation is looking up the term at
// its end: the pin holds, and what is pinned can be read.
func TestL5_PinDuringATruncation(t *testing.T) {
	var g *Group
	var armed atomic.Bool
	pinned := 0
	o := options(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt && armed.Load() && pinned == 0 {
			pinned++
			g.Pin(30)
			if first(t, g) != 10 {
				t.Error("the truncation was shown before the term was known")
			}
		}
		return nil
	})))
	o.LogCacheBytes = -1
	d := mustOpen(t, o)
	defer mustClose(t, d)
	g = createLog(t, d, 7)
	must(t, g.StoreLogs(entries(11, 90, 5)))
	armed.Store(true)
	must(t, g.Truncate(50))
	armed.Store(false)
	if pinned != 1 {
		t.Fatal("the truncation read nothing")
	}
	wantEntries(t, g, 29, entries(29, 72, 5))
}

func TestTruncateAfterClose(t *testing.T) {
	d := mustOpen(t, options(t, vfs.NewMem()))
	g := createLog(t, d, 7)
	mustClose(t, d)
	if err := g.Truncate(10); !errors.Is(err, kverr.Closed) {
		t.Errorf("truncate after close: %v", err)
	}
}

// exactSizes keeps the size of every entry.
type exactSizes struct {
	boundary uint64
	sizes    []int64
}

func (e *exactSizes) last() uint64 { return e.boundary + uint64(len(e.sizes)) }

func (e *exactSizes) after(index uint64) (n int64) {
	for _, size := range e.sizes[index-e.boundary:] {
		n += size
	}
	return n
}

func TestSizeIndexIsCloseToTheTruth(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const largest = 40_000
		var l sizeIndex
		l.reset(10)
		exact := exactSizes{boundary: 10}
		var most, slack int64
		ends := int64(0)
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			switch rapid.SampledFrom([]string{"add", "add", "add", "end", "beginning"}).Draw(t, "op") {
			case "add":
				size := rapid.SampledFrom([]int{20, 300, 5000, largest}).Draw(t, "size")
				for range rapid.IntRange(1, 200).Draw(t, "n") {
					l.add(exact.last()+1, size)
					exact.sizes = append(exact.sizes, int64(size))
				}
			case "end":
				to := rapid.Uint64Range(exact.boundary, exact.last()).Draw(t, "to")
				if to < exact.last() {
					ends++
				}
				l.truncateSuffix(to)
				exact.sizes = exact.sizes[:to-exact.boundary]
			case "beginning":
				to := rapid.Uint64Range(exact.boundary, exact.last()).Draw(t, "to")
				l.truncatePrefix(to)
				exact.sizes, exact.boundary = exact.sizes[to-exact.boundary:], to
			}
			most = max(most, exact.after(exact.boundary))
			interval := max(minPointDistance, most/pointShare) + largest
			slack = (1 + ends) * interval
			if l.points[0].index != exact.boundary || l.end().index != exact.last() {
				t.Fatalf("size index of %d..%d says %+v", exact.boundary, exact.last(), l.points)
			}
			if got, want := l.bytes(), exact.after(exact.boundary); got < want-slack || got > want+slack {
				t.Fatalf("%d bytes, really %d, off by more than %d", got, want, slack)
			}
			index := rapid.Uint64Range(exact.boundary, exact.last()).Draw(t, "index")
			if got, want := l.after(index), exact.after(index); got < want-slack || got > want+slack {
				t.Fatalf("%d bytes after %d, really %d", got, index, want)
			}
			keep := rapid.Int64Range(0, 2*most+1).Draw(t, "keep")
			cut := l.truncationPoint(keep)
			if cut < exact.boundary || cut > exact.last() {
				t.Fatalf("truncation point %d of %d..%d", cut, exact.boundary, exact.last())
			}
			left := exact.after(cut)
			if ends == 0 && left < keep && cut != exact.boundary {
				t.Fatalf("truncation point %d leaves %d bytes, not %d", cut, left, keep)
			}
			if left > keep+2*slack && exact.after(exact.boundary) > keep+2*slack {
				t.Fatalf("truncation point %d leaves %d bytes for %d", cut, left, keep)
			}
			if len(l.points) > 5000 {
				t.Fatalf("%d points for %d bytes", len(l.points), exact.after(exact.boundary))
			}
		}
	})
}

// A log that was never cut for want of something newer than the last start could
// grow from restart to restart.
func TestSizeIndexTruncatesWhatItOnlyEstimates(t *testing.T) {
	var l sizeIndex
	l.restore(10, 1010, 1_000_000)
	if got := l.truncationPoint(250_000); got != 760 {
		t.Errorf("truncation point %d of an estimated log", got)
	}
	if got := l.truncationPoint(2_000_000); got != 10 {
		t.Errorf("truncation point %d when more is to be kept than there is", got)
	}
	for i := range uint64(100) {
		l.add(1011+i, 1000)
	}
	if got := l.truncationPoint(50_000); got < 1058 || got > 1060 {
		t.Errorf("truncation point %d after 100 new entries", got)
	}
	if got := l.truncationPoint(600_000); got < 500 || got > 511 {
		t.Errorf("truncation point %d in the estimated part", got)
	}
	if got := l.truncationPoint(0); got != 1110 {
		t.Errorf("truncation point %d for nothing to keep", got)
	}
}

func TestSizeIndexPointsStayFew(t *testing.T) {
	var l sizeIndex
	l.reset(10)
	index := uint64(10)
	for ; l.bytes() < 1<<36; index++ {
		l.add(index+1, 1<<20)
	}
	if len(l.points) > 3000 {
		t.Errorf("%d points for %d bytes", len(l.points), l.bytes())
	}
	l.truncatePrefix(l.truncationPoint(64 << 20))
	for range 10_000 {
		index++
		l.add(index, 10_000)
		l.truncatePrefix(l.truncationPoint(64 << 20))
	}
	if len(l.points) > 2*pointShare || l.bytes() > 66<<20 {
		t.Errorf("%d points for %d bytes", len(l.points), l.bytes())
	}
}
