package logstore

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ringfort/ringfort/internal/testing/hang"
)

// tableBytes is what the tables of a database take.
func tableBytes(d *DB) (n int64) {
	for _, l := range d.pebble.Metrics().Levels {
		n += l.TablesSize
	}
	return n
}

// fill writes several memtables full of log.
func fill(t testing.TB, g *Group) (last uint64) {
	t.Helper()
	index := uint64(10)
	for range 200 {
		index++
		must(t, g.StoreLogs(sized(index, 1, 10_000)))
	}
	return index
}

func TestSweepGivesAnIdleNodesSpaceBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		d := openAsItIs(t, options(t, fs))
		g := createLog(t, d, 7)
		end := fill(t, g)
		retired := createLog(t, d, 8)
		fill(t, retired)
		must(t, d.Retire(8, 1))
		must(t, g.Truncate(end-5))
		time.Sleep(flushDelay - time.Second)
		if n := tableBytes(d); n < 1_000_000 {
			t.Fatalf("only %d bytes to sweep", n)
		}
		time.Sleep(2 * flushDelay)
		if n := tableBytes(d); n > 200_000 {
			t.Errorf("%d bytes in tables for %d bytes of log", n, g.Bytes())
		}
		if n := d.excised.Load(); n < 1_000_000 {
			t.Errorf("%d bytes excised", n)
		}
		wantEntries(t, g, end-5, sized(end-5, 6, 10_000))
		mustClose(t, d)
		d = openAsItIs(t, options(t, fs))
		wantEntries(t, d.Group(7), end-5, sized(end-5, 6, 10_000))
		mustClose(t, d)
	})
}

// What an earlier process truncated or retired is swept as well.
func TestSweepAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		d := openAsItIs(t, options(t, fs))
		g := createLog(t, d, 7)
		end := fill(t, g)
		fill(t, createLog(t, d, 8))
		must(t, g.Truncate(end))
		must(t, d.Retire(8, 1))
		mustClose(t, d)
		d = openAsItIs(t, options(t, fs))
		time.Sleep(2 * flushDelay)
		if n := tableBytes(d); n > 200_000 {
			t.Errorf("%d bytes in tables for a log of one entry", n)
		}
		mustClose(t, d)
	})
}

// A flush writes again what is alive. A node that goes on writing fills its
// memtable by itself, and one that writes a little is flushed now and then.
func TestSweepFlushesNoBusyNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options(t, vfs.NewMem())
		o.MemTableBytes = 8 << 20
		d := openAsItIs(t, o)
		g := createLog(t, d, 7)
		must(t, g.StoreLogs(entries(11, 10, 5)))
		must(t, g.Truncate(15))
		before := d.pebble.Metrics().Flush.Count
		start, index := time.Now(), uint64(21)
		write := func(until time.Duration) {
			for ; time.Since(start) < until; index++ {
				must(t, g.StoreLogs(entries(index, 1, 5)))
				time.Sleep(flushDelay / 3)
			}
		}
		write(maxFlushDelay - 2*flushDelay)
		if n := d.pebble.Metrics().Flush.Count - before; n != 0 {
			t.Errorf("%d flushes of a node that writes", n)
		}
		write(maxFlushDelay + 3*flushDelay)
		if n := d.pebble.Metrics().Flush.Count - before; n != 1 {
			t.Errorf("%d flushes of a node that writes a little for long", n)
		}
		time.Sleep(4 * flushDelay) // nothing was truncated since
		if n := d.pebble.Metrics().Flush.Count - before; n != 1 {
			t.Errorf("%d flushes when there was nothing to give back", n)
		}
		mustClose(t, d)
	})
}

// Under load the sweeper follows Pebble's own flushes.
func TestSweepFollowsFlushes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := openAsItIs(t, options(t, vfs.NewMem()))
		g := createLog(t, d, 7)
		for index := uint64(11); index < 2000; index++ {
			must(t, g.StoreLogs(sized(index, 1, 10_000)))
			if index%20 == 0 {
				must(t, g.Truncate(index-10))
			}
			time.Sleep(50 * time.Millisecond)
		}
		if n := tableBytes(d); n > 1_500_000 {
			t.Errorf("%d bytes in tables for %d bytes of log", n, g.Bytes())
		}
		mustClose(t, d)
	})
}

// The flush that ends next may have begun before the truncation. An excise then would wait for
// another one, and all appends with it.
func TestSweepForcesNoFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tables hang.Point
		d := openAsItIs(t, options(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
				tables.Pass()
			}
			return nil
		}))))
		g := createLog(t, d, 7)
		index := fill(t, g)
		write := func() {
			index++
			must(t, g.StoreLogs(sized(index, 1, 10_000)))
		}
		synctest.Wait()
		tables.Begin()
		for d.pebble.Metrics().MemTable.Count < 2 {
			write()
		}
		must(t, g.Truncate(index-5))
		d.flushed <- struct{}{} // as if the sweeper came late to the flush before
		synctest.Wait()
		before := d.pebble.Metrics().Flush.Count
		tables.End()
		synctest.Wait()
		if n := d.pebble.Metrics().Flush.Count - before; n != 1 {
			t.Errorf("%d flushes for one full memtable", n)
		}
		for range 50 {
			write()
			synctest.Wait()
		}
		if n := d.excised.Load(); n < 1_000_000 {
			t.Errorf("%d bytes excised after the next flush", n)
		}
		mustClose(t, d)
	})
}

// A span is looked up before a flush and excised after it. If the log was retired
// meanwhile, the entries there are another replica's.
func TestSweepSparesAnotherReplicasLog(t *testing.T) {
	for name, spanOf := range map[string]func(*testing.T, *DB, *Group) []span{
		"truncated": func(t *testing.T, d *DB, g *Group) []span {
			must(t, g.Truncate(last(t, g)))
			due, err := d.truncatedSpans()
			must(t, err)
			must(t, d.Retire(7, 1))
			return due
		},
		"retired": func(t *testing.T, d *DB, _ *Group) []span {
			must(t, d.Retire(7, 1))
			due, err := d.truncatedSpans()
			must(t, err)
			return due
		},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewCrashableMem()
			d := openPebble(t, fs)
			g := createLog(t, d, 7)
			fill(t, g)
			due := spanOf(t, d, g)
			if len(due) != 1 {
				t.Fatalf("due: %v", due)
			}
			must(t, d.CreateLogs([]InitialLog{{7, 2, 10, 5}}))
			must(t, d.Group(7).StoreLogs(entries(11, 30, 5)))
			must(t, d.pebble.Flush())
			must(t, d.excise(due))
			wantEntries(t, d.Group(7), 10, entries(11, 30, 5))
			wantEntries(t, openPebble(t, crashed(fs)).Group(7), 10, entries(11, 30, 5))
		})
	}
}

// An excise is durable at once; the boundary that makes it harmless must be so
// before.
func TestSweepAfterTheBoundaryIsDurable(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := openPebble(t, fs)
	g := createLog(t, d, 7)
	end := fill(t, g)
	must(t, d.pebble.Flush())
	must(t, g.Truncate(end))
	due, err := d.truncatedSpans()
	must(t, err)
	wantEntries(t, openPebble(t, crashed(fs)).Group(7), end, sized(end, 1, 10_000))
	must(t, d.excise(due))
	wantEntries(t, openPebble(t, crashed(fs)).Group(7), end, sized(end, 1, 10_000))
}

// An excise cancels a flush that covers it, and Pebble tells the handler for
// failures although it begins again by itself.
func TestSweepMayCancelAFlush(t *testing.T) {
	var failed []error
	l := retriedByPebble(&pebble.EventListener{BackgroundError: func(err error) { failed = append(failed, err) }})
	l.BackgroundError(fmt.Errorf("flush: %w", pebble.ErrCancelledCompaction))
	l.BackgroundError(errorfs.ErrInjected)
	if len(failed) != 1 || !errors.Is(failed[0], errorfs.ErrInjected) {
		t.Errorf("told of %v", failed)
	}
}

// Whichever read of a sweep fails, the sweep takes no more than what was truncated:
// neither the end of that log nor the logs and votes of other groups. Memtables that have
// grown to their size leave the block cache what that needs.
func TestSweepTakesNothingAlongWhenAReadFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		made := vfs.NewCrashableMem()
		o := options(t, made)
		o.MemTableBytes = 16 << 20 // one table for all of it
		d := openAsItIs(t, o)
		g := createLog(t, d, 7)
		end := fill(t, g)
		other := createLog(t, d, 8)
		must(t, other.SetUint64([]byte(keyCurrentTerm), 9))
		must(t, other.StoreLogs(entries(11, 10, 9)))
		mustClose(t, d)
		for bad := int64(1); ; bad++ {
			disk := made.CrashClone(vfs.CrashCloneCfg{})
			var reads atomic.Int64 // negative: not counted yet
			reads.Store(-1 << 40)
			var died atomic.Bool
			o := options(t, errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == errorfs.OpFileReadAt && strings.HasSuffix(op.Path, ".sst") && reads.Add(1) == bad {
					return syscall.EIO
				}
				return nil
			})))
			o.Fatal = func(error) { died.Store(true) }
			o.MemTableBytes = 8 << 20
			d := openAsItIs(t, o)
			busy := createLog(t, d, 9)
			for index := uint64(11); d.pebble.Metrics().MemTable.Size < o.MemTableBytes; index++ {
				must(t, busy.StoreLogs(sized(index, 1, 3<<20)))
			}
			must(t, d.Group(7).Truncate(end-5))
			reads.Store(0)
			time.Sleep(3 * flushDelay)
			met := reads.Load() >= bad
			if err := d.Close(); err != nil && !died.Load() {
				t.Fatal(err)
			}
			d = openAsItIs(t, options(t, disk))
			var lost bool
			for index := uint64(11); index <= 20; index++ {
				_, err := d.Group(8).readEntry(index)
				lost = lost || err != nil
			}
			if _, err := d.Group(7).readEntry(end); err != nil || lost {
				t.Errorf("read %d of a sweep failed, and it took others' entries (%t) or the log's end (%v)", bad, lost, err)
			}
			mustClose(t, d)
			if !met {
				if bad < 3 {
					t.Errorf("a sweep has only %d reads; nothing is proved", bad-1)
				}
				return
			}
		}
	})
}

// Delete-only compactions cut no table in two: Pebble takes the rest of a table whose
// blocks it cannot read for empty, and the sweeper reads them first.
func TestDeleteOnlyCompactionsCutNoTable(t *testing.T) {
	d := openAsItIs(t, options(t, vfs.NewMem()))
	defer mustClose(t, d)
	if may := d.pebbleOptions().Experimental.EnableDeleteOnlyCompactionExcises; may != nil && may() {
		t.Error("they may")
	}
}
