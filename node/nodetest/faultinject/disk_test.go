package faultinject

import (
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/testing/faults"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node"
	"github.com/ringfort/ringfort/raftstore"
)

// wrapped is a world in memory through an injector.
func wrapped(t *testing.T) (*Injector, node.Deps) {
	t.Helper()
	i := newInjector()
	t.Cleanup(func() {
		if err := i.Close(); err != nil {
			t.Error(err)
		}
	})
	disk, err := quotafs.New(vfs.NewMem(), "data", 1<<30) // one that tells its size
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"data/store/log", "data/store/state"} {
		if err := disk.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	d, err := i.Wrap(node.Deps{FS: disk, Clock: clock.NewVirtual()}, "data")
	if err != nil {
		t.Fatal(err)
	}
	return i, d
}

func create(t *testing.T, fs vfs.FS, name string) vfs.File {
	t.Helper()
	f, err := fs.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func putDisk(t *testing.T, i *Injector, d faults.Disk) {
	t.Helper()
	if err := i.Put(faults.Set{Disk: d}); err != nil {
		t.Fatal(err)
	}
}

func TestDiskFailsInItsScope(t *testing.T) {
	i, d := wrapped(t)
	log, state := create(t, d.FS, "data/store/log/1"), create(t, d.FS, "data/store/state/1")
	identity := create(t, d.FS, "data/IDENTITY")
	want := func(what string, err error, fails bool) {
		t.Helper()
		if errors.Is(err, syscall.EIO) != fails || !fails && err != nil {
			t.Errorf("%s: %v, want a failure: %v", what, err, fails)
		}
	}
	putDisk(t, i, faults.Disk{Fail: faults.FailSync, Scope: faults.ScopeLog})
	want("sync of the log", log.Sync(), true)
	want("data sync of the log", log.SyncData(), true)
	_, err := log.SyncTo(0)
	want("partial sync of the log", err, true)
	_, err = log.Write([]byte("x"))
	want("write to the log", err, false)
	want("sync of the state", state.Sync(), false)
	putDisk(t, i, faults.Disk{Fail: faults.FailWrite, Scope: faults.ScopeState})
	_, err = state.Write([]byte("x"))
	want("write to the state", err, true)
	want("sync of the state", state.Sync(), true)
	_, err = d.FS.Create("data/store/state/2", vfs.WriteCategoryUnspecified)
	want("create in the state", err, true)
	want("rename in the state", d.FS.Rename("data/store/state/1", "data/store/state/3"), true)
	want("remove in the state", d.FS.Remove("data/store/state/1"), true)
	want("sync of the log", log.Sync(), false)
	want("sync beside the databases", identity.Sync(), false)
	putDisk(t, i, faults.Disk{Fail: faults.FailWrite})
	want("sync beside the databases", identity.Sync(), true)
	putDisk(t, i, faults.Disk{})
	for _, f := range []vfs.File{log, state, identity} {
		_, err := f.Write([]byte("x"))
		want("write after the heal", errors.Join(err, f.Sync(), f.Close()), false)
	}
	if s := i.Report().Struck; s.SyncsFailed != 5 || s.WritesFailed != 4 {
		t.Errorf("%+v", s)
	}
}

func TestSyncsHangUntilTheHeal(t *testing.T) {
	i, d := wrapped(t)
	f := create(t, d.FS, "data/store/log/1")
	putDisk(t, i, faults.Disk{HangSync: true})
	done := make(chan error, 1)
	go func() { done <- f.Sync() }()
	for i.Report().Struck.SyncsHung == 0 {
		time.Sleep(time.Millisecond)
	}
	putDisk(t, i, faults.Disk{HangSync: true, SlowSyncMS: 1}) // still
	select {
	case err := <-done:
		t.Fatalf("it returned: %v", err)
	case <-time.After(20 * time.Millisecond):
	}
	putDisk(t, i, faults.Disk{})
	if err := errors.Join(<-done, f.Close()); err != nil {
		t.Error(err)
	}
	if s := i.Report().Struck; s.SyncsHung != 1 {
		t.Errorf("%+v", s)
	}
}

func TestSlowSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i, d := wrapped(t)
		f := create(t, d.FS, "data/store/log/1")
		putDisk(t, i, faults.Disk{SlowSyncMS: 30})
		began := time.Now()
		if err := f.Sync(); err != nil || time.Since(began) < 30*time.Millisecond {
			t.Errorf("%v after %s", err, time.Since(began))
		}
		putDisk(t, i, faults.Disk{SlowSyncMS: faults.MaxDelayMS})
		time.AfterFunc(20*time.Millisecond, func() { putDisk(t, i, faults.Disk{}) }) // the heal ends it
		if err := errors.Join(f.Sync(), f.Close()); err != nil || time.Since(began) > time.Minute/2 {
			t.Errorf("%v after %s", err, time.Since(began))
		}
		if s := i.Report().Struck; s.SyncsSlowed != 2 {
			t.Errorf("%+v", s)
		}
	})
}

// A full disk says so beforehand, refuses what does not fit, and takes it when
// something was removed; the same set again fills nothing.
func TestFullDisk(t *testing.T) {
	i, d := wrapped(t)
	old := create(t, d.FS, "data/store/state/old")
	if _, err := old.Write(make([]byte, 500)); err != nil {
		t.Fatal(err)
	}
	free := int64(1000)
	full := faults.Disk{FreeBytes: &free}
	putDisk(t, i, full)
	f := create(t, d.FS, "data/store/state/new")
	if _, err := f.Write(make([]byte, 900)); err != nil {
		t.Fatal(err)
	}
	putDisk(t, i, full)
	if u, err := d.FS.GetDiskUsage("data"); err != nil || u.AvailBytes != 100 || u.TotalBytes < 100 || u.UsedBytes != u.TotalBytes-100 {
		t.Errorf("%+v, %v", u, err)
	}
	if n, err := f.Write(make([]byte, 200)); n != 100 || !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("%d bytes of 200 in a room for 100: %v", n, err)
	}
	if err := errors.Join(old.Close(), d.FS.Remove("data/store/state/old")); err != nil {
		t.Fatal(err)
	}
	if _, err := f.Write(make([]byte, 500)); err != nil {
		t.Errorf("with space: %v", err)
	}
	if s := i.Report().Struck; s.WritesRefused != 1 {
		t.Errorf("%+v", s)
	}
	putDisk(t, i, faults.Disk{})
	if _, err := f.Write(make([]byte, 5000)); err != nil {
		t.Errorf("after the heal: %v", err)
	}
	if err := f.Close(); err != nil {
		t.Error(err)
	}
}

func TestReadsAreFlipped(t *testing.T) {
	i, d := wrapped(t)
	f := create(t, d.FS, "data/store/state/1")
	if _, err := f.Write(make([]byte, 100)); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if f, _ = d.FS.Open("data/store/state/1"); f == nil {
		t.Fatal("not opened")
	}
	defer f.Close()
	ones := func() (n int) {
		p := make([]byte, 100)
		if _, err := f.ReadAt(p, 0); err != nil {
			t.Fatal(err)
		}
		for _, b := range p {
			for ; b != 0; b &= b - 1 {
				n++
			}
		}
		return n
	}
	putDisk(t, i, faults.Disk{FlipReadsPercent: 100})
	if n := ones(); n != 1 {
		t.Errorf("%d wrong bits", n)
	}
	putDisk(t, i, faults.Disk{FlipReadsPercent: 100, Scope: faults.ScopeLog})
	if n := ones(); n != 0 {
		t.Errorf("%d wrong bits outside of the scope", n)
	}
	if s := i.Report().Struck; s.ReadsFlipped != 1 {
		t.Errorf("%+v", s)
	}
}

func TestCrashAt(t *testing.T) {
	var codes []int
	i := New(Options{Random: rand.New(rand.NewPCG(1, 1)), Exit: func(code int) { codes = append(codes, code) }})
	defer i.Close()
	d, err := i.Wrap(node.Deps{FS: vfs.NewMem(), Clock: clock.NewVirtual()}, "data")
	if err != nil {
		t.Fatal(err)
	}
	d.Failpoints.Hit(failpoint.LogCut)
	if err := i.Put(faults.Set{CrashAt: string(failpoint.LogCut)}); err != nil {
		t.Fatal(err)
	}
	d.Failpoints.Hit(failpoint.LogAppendBefore)
	if len(codes) != 0 {
		t.Error("it ended elsewhere")
	}
	d.Failpoints.Hit(failpoint.LogCut)
	if err := i.Put(faults.Set{}); err != nil {
		t.Fatal(err)
	}
	d.Failpoints.Hit(failpoint.LogCut)
	if len(codes) != 1 || codes[0] != faults.ExitCode {
		t.Errorf("exits %v", codes)
	}
	if hits := i.Report().Failpoints; hits[string(failpoint.LogCut)] != 3 || hits[string(failpoint.LogAppendBefore)] != 1 {
		t.Errorf("%v", hits)
	}
}

func TestStallReachesTheStore(t *testing.T) {
	i, d := wrapped(t)
	var o raftstore.Options
	d.TuneStore(&o)
	o.Hooks.BeforeApply(1)
	if err := i.Put(faults.Set{StallApplyMS: 30}); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	o.Hooks.BeforeApply(1)
	if took := time.Since(began); took < 30*time.Millisecond || i.Report().Struck.AppliesStalled != 1 {
		t.Errorf("%s, %+v", took, i.Report().Struck)
	}
}
