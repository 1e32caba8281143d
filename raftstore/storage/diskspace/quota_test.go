package diskspace

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/testing/quotafs"
)

// Who meets a quota lives on the ballast, as on a full disk, although the file system
// tells of free space; and takes everything on again when the quota lets it.
func TestAUsedUpQuotaIsAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.disk.Behave(quotafs.Behaviour{Quota: true})
		r.Start()
		defer r.Close()
		time.Sleep(refreshInterval + refreshInterval/10)
		if r.ballastOnDisk() != mib {
			t.Fatalf("a ballast of %d bytes", r.ballastOnDisk())
		}
		r.disk.FillUp(0)
		if err := r.write("1.log", mib/4); err != nil {
			t.Fatalf("a log: %v", err)
		}
		r.wantLevel(Critical)
		if r.ReserveSpent() {
			t.Error("nothing is left although only a quarter of the ballast is used")
		}
		if err := r.write("2.log", mib/2); err != nil {
			t.Errorf("another log: %v", err)
		}
		if time.Sleep(2 * refreshInterval); !r.ReserveSpent() {
			t.Error("what was written is not counted against what the ballast gave")
		}
		time.Sleep(3 * quotaInterval)
		r.wantLevel(Critical)
		r.disk.Fill(0)
		time.Sleep(quotaInterval + 2*ballastCalm)
		r.wantLevel(OK)
		if r.ballastOnDisk() != mib {
			t.Errorf("a ballast of %d bytes after it", r.ballastOnDisk())
		}
	})
}

func TestQuotaErrorIsBoth(t *testing.T) {
	err := quotaError{syscall.EDQUOT}
	if !vfs.IsNoSpaceError(err) || !errors.Is(err, syscall.EDQUOT) || !strings.Contains(err.Error(), "quota") {
		t.Errorf("%v is not both", err)
	}
}

// While a log waits for space, databases must be able to remove files: that may be the
// space it waits for.
func TestFilesAreRemovedWhileAWriteWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(o *Options) { o.BallastBytes, o.FullTimeout = -1, 10*time.Second })
		r.Start()
		defer r.Close()
		if err := r.write("old.sst", mib); err != nil {
			t.Fatal(err)
		}
		r.disk.FillUp(0)
		written := make(chan error, 1)
		go func() { written <- r.write("1.log", mib/4) }()
		synctest.Wait()
		start := time.Now()
		if err := r.FS().Remove("d/old.sst"); err != nil || time.Since(start) > 0 {
			t.Errorf("removed after %v: %v", time.Since(start), err)
		}
		if err := <-written; err != nil || time.Since(start) > time.Second {
			t.Errorf("the log was written after %v: %v", time.Since(start), err)
		}
	})
}

// A log that meets the quota goes on as soon as there is room for it, be it a little.
func TestWhatTheQuotaLeavesIsMeasured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(o *Options) { o.BallastBytes, o.FullTimeout = -1, 10*time.Second })
		r.disk.Behave(quotafs.Behaviour{Quota: true})
		r.disk.FillUp(0)
		written := make(chan error, 1)
		go func() { written <- r.write("1.log", 4096) }()
		synctest.Wait()
		r.disk.FillUp(mib / 2)
		start := time.Now()
		if err := <-written; err != nil || time.Since(start) > time.Second {
			t.Errorf("the log was written after %v: %v", time.Since(start), err)
		}
	})
}

// A disk that fails to tell its free space says nothing about its files.
func TestFreeSpaceThatCannotBeAskedFor(t *testing.T) {
	r := newRig(t, nil)
	want, err := r.FS().GetDiskUsage("d")
	if err != nil {
		t.Fatal(err)
	}
	r.disk.Behave(quotafs.Behaviour{UsageError: syscall.EIO})
	r.refreshNow()
	r.wantLevel(OK)
	if got, err := r.FS().GetDiskUsage("d"); err != nil || got != want {
		t.Errorf("%+v, %v; want what was known, %+v", got, err, want)
	}
	r.Guard = New(r.opts)
	r.wantLevel(OK)
	if err := r.MayOpen(); err != nil || !r.Room(mib) {
		t.Errorf("nothing was ever known: %v", err)
	}
}
