package logstore

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/testing/quotafs"
)

// A full disk keeps the high-water mark from being refreshed; it may lag, and the
// database lives. When there is space again the mark is.
func TestAMarkMayLagOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		base := vfs.NewCrashableMem()
		must(t, base.MkdirAll(testDir, 0o700))
		disk, err := quotafs.New(base, testDir, 1<<30)
		must(t, err)
		d := mustOpen(t, options(t, disk))
		g := createLog(t, d, 7)
		next := last(t, g) + 1
		must(t, g.StoreLogs(entries(next, 3, 5)))
		time.Sleep(2 * markInterval)
		disk.Behave(quotafs.Behaviour{Deny: func(name string) bool { return strings.Contains(name, highWaterName) }})
		must(t, g.StoreLogs(entries(next+3, 3, 5)))
		time.Sleep(10 * markInterval)
		if disk.Refused() < 5 {
			t.Errorf("the mark was tried %d times; want once a second", disk.Refused())
		}
		f, _, err := readHighWater(disk, testDir)
		must(t, err)
		if got := f.marks[7].last; got != next+2 {
			t.Fatalf("the mark is at %d; it should lag at %d", got, next+2)
		}
		disk.Behave(quotafs.Behaviour{})
		time.Sleep(3 * markInterval)
		f, _, err = readHighWater(disk, testDir)
		must(t, err)
		if got := f.marks[7].last; got != next+5 {
			t.Errorf("with space again the mark is at %d; want %d", got, next+5)
		}
		must(t, g.StoreLogs(entries(next+6, 1, 5)))
		disk.Behave(quotafs.Behaviour{Deny: func(name string) bool { return strings.Contains(name, highWaterName) }})
		mustClose(t, d) // is no failure of the disk either
	})
}

// The few entries of a quiet shard share every segment with the truncated ones of a busy shard.
func TestP11_ShrinkFreesSegmentsThatAreMostlyTruncated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options(t, vfs.NewCrashableMem())
		o.SegmentBytes = 2 << 20
		d := mustOpen(t, o)
		defer mustClose(t, d)
		busy, quiet := createLog(t, d, 7), createLog(t, d, 8)
		for range 6 {
			for range 12 {
				e := entries(last(t, busy)+1, 1, 5)
				e[0].Data = make([]byte, 128<<10)
				must(t, busy.StoreLogs(e))
				must(t, quiet.StoreLogs(entries(last(t, quiet)+1, 1, 5)))
			}
			synctest.Wait()
		}
		must(t, busy.Truncate(last(t, busy)))
		d.Shrink(true)
		time.Sleep(time.Minute)
		if m, _ := d.Metrics(); m.DiskSpaceUsage() > 2<<20 {
			t.Errorf("the segments still take %d bytes", m.DiskSpaceUsage())
		}
	})
}

// unwilling cannot reserve space, as many file systems cannot.
type unwilling struct {
	vfs.FS
	asked *atomic.Int32
}

type unwillingFile struct {
	vfs.File
	asked *atomic.Int32
}

func (u unwilling) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := u.FS.Create(name, category)
	if err != nil || !strings.HasSuffix(name, ".log") {
		return f, err
	}
	return unwillingFile{f, u.asked}, nil
}

func (f unwillingFile) Preallocate(int64, int64) error {
	f.asked.Add(1)
	return errors.New("not supported")
}

func (f unwillingFile) SyncTo(int64) (bool, error) { return false, nil }

func TestSpaceNeedNotBeReserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int32
		d := mustOpen(t, options(t, unwilling{vfs.NewCrashableMem(), &asked}))
		g := createLog(t, d, 7)
		must(t, g.StoreLogs(entries(last(t, g)+1, 3, 5)))
		if asked.Load() == 0 {
			t.Error("nobody asked; nothing is proved")
		}
		mustClose(t, d)
	})
}

// What the database is said to take is what it takes, blocks that were asked for
// ahead of the writes included.
func TestTheLogIsMeasuredOnDisk(t *testing.T) {
	o := options(t, vfs.Default)
	o.Dir, o.SegmentBytes = t.TempDir(), 16<<20
	d := mustOpen(t, o)
	g := createLog(t, d, 7)
	for range 3 {
		e := entries(last(t, g)+1, 1, 5)
		e[0].Data = make([]byte, 1<<20)
		must(t, g.StoreLogs(e))
	}
	m, _ := d.Metrics()
	if got, used := int64(m.DiskSpaceUsage()), diskUsage(t, o.Dir); got < used*9/10 || got > used*11/10 || used < 3<<20 {
		t.Errorf("it is said to take %d bytes, and takes %d", got, used)
	}
	mustClose(t, d)
}

func diskUsage(t *testing.T, dir string) (bytes int64) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil {
			bytes += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return err
	}))
	return bytes
}
