package diskspace

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/kverr"
)

func TestAD6_InodesSetTheLevel(t *testing.T) {
	r := newRig(t, nil)
	for _, c := range []struct {
		free int
		want Level
	}{{256, OK}, {255, Low}, {319, Low}, {127, Critical}, {0, Critical}, {160, Low}, {320, OK}} {
		r.disk.LeaveInodes(c.free)
		r.refreshNow()
		if s := r.Status(); s.Level != c.want || s.Inodes.Level != c.want || r.Room(1) != (c.want < Critical) {
			t.Errorf("with %d inodes: %+v, want %v", c.free, s, c.want)
		}
	}
}

type fixedInodes struct {
	vfs.FS
	free, total uint64
}

func (fs fixedInodes) Inodes() (free, total uint64) { return fs.free, fs.total }

func TestAD6_ADiskWithoutAnInodeLimitIsNotFull(t *testing.T) {
	for _, report := range [][2]uint64{{0, 0}, {math.MaxUint64, 5000}, {0, 5000}} {
		r := newRig(t, func(o *Options) { o.FS = fixedInodes{o.FS, report[0], report[1]} })
		if err, s := r.MayOpen(), r.Status(); err != nil || s.Level != OK || s.Inodes.Known {
			t.Errorf("%d of %d inodes: %v, %+v", report[0], report[1], err, s)
		}
	}
}

func TestAD6_LogsGetTheLastInodesOfAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.disk.LeaveInodes(1000)
		files := r.addSpareFiles(10 * mib)
		r.Start()
		defer r.Close()
		synctest.Wait()
		r.disk.LeaveInodes(0)
		for i := range maxSpares - 6 {
			if err := r.write(fmt.Sprint(i, ".log"), 1); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		if r.TakesFlush() || r.TakesCompaction() || !r.ReserveSpent() || !r.TakesEssential(1) || files.Bytes() != 10*mib {
			t.Errorf("only essential writes may go on, and the history must stay: %+v", r.Status())
		}
		r.disk.LeaveInodes(1000)
		time.Sleep(2 * refreshInterval)
		if r.Level() != OK || r.countSpares() != maxSpares {
			t.Errorf("%d inodes are reserved again at level %v", r.countSpares(), r.Level())
		}
	})
}

func TestAD6_AStartOnAFullDiskNeedsReservedInodes(t *testing.T) {
	r := newRig(t, nil)
	start := func() error {
		r.disk.LeaveInodes(0)
		return New(r.opts).MayOpen()
	}
	if err := r.makeSpares(workingInodes); err != nil {
		t.Fatal(err)
	}
	if with, without := start(), start(); with != nil || !errors.Is(without, kverr.NoSpace) {
		t.Errorf("with a reserve: %v; without: %v", with, without)
	}
}
