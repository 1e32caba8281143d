package logstore

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/durable"
	"github.com/ringfort/ringfort/internal/testing/hang"
	"github.com/ringfort/ringfort/shardmap"
)

// wantStore checks that the directory has one store, and which.
func wantStore(t *testing.T, fs vfs.FS, want string) {
	t.Helper()
	for _, name := range []string{databaseName, segmentsName} {
		if _, err := fs.Stat(testDir + "/" + name); (err == nil) != (name == want) {
			t.Errorf("the logs should be only in %s, but looking for %s gives the error %v", want, name, err)
		}
	}
}

// oldLogs returns a database of the last release with 2 MB in group 7.
func oldLogs(t *testing.T, o Options) (d *DB, last uint64) {
	d = openAsItIs(t, o)
	must(t, d.RaiseLevel(shardmap.OldestLevel))
	return d, fill(t, createLog(t, d, 7))
}

func TestLS4_TheLogsStayInPebbleUntilTheUpgradeIsFinished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		d, _ := oldLogs(t, options(t, fs))
		time.Sleep(2 * migrationRetry)
		mustClose(t, d)
		wantStore(t, fs, databaseName)
		if format := readFile(t, fs, highWaterPath)[4]; format != 2 {
			t.Errorf("the high-water mark has format %d, which the last release refuses", format)
		}
	})
}

func TestLS4_EmptyLogsAreInSegmentsAsSoonAsTheyKnowTheClusterVersion(t *testing.T) {
	fs := vfs.NewMem()
	d := openAsItIs(t, options(t, fs))
	defer mustClose(t, d)
	must(t, d.RaiseLevel(shardmap.NewestLevel))
	wantStore(t, fs, segmentsName)
}

func TestLS4_GroupsKeepWritingDuringTheMigration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewCrashableMem()
		o := options(t, errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileSyncData && strings.HasPrefix(op.Path, segmentsDir) {
				time.Sleep(time.Millisecond)
			}
			return nil
		})))
		d, end := oldLogs(t, o)
		defer mustClose(t, d)
		must(t, d.RaiseLevel(shardmap.NewestLevel))
		time.Sleep(10 * time.Millisecond)
		g := d.Group(7)
		must(t, g.StoreLogs(entries(end-1, 3, 6)))
		must(t, g.Truncate(end-100))
		if _, err := fs.Stat(testDir + "/" + databaseName); err != nil {
			t.Error("the writes waited for the end of the migration")
		}
		time.Sleep(time.Minute)
		wantStore(t, fs, segmentsName)
		wantEntries(t, openDisk(t, crashed(fs)).Group(7), end-100, append(sized(end-100, 99, 10_000), entries(end-1, 3, 6)...))
	})
}

func TestLS4_AMigrationWithoutRoomFreesItsCopyAndIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		o := options(t, fs)
		var stepsWithRoom atomic.Int32
		o.Room = func(uint64) bool { return stepsWithRoom.Add(-1) >= 0 }
		d, end := oldLogs(t, o)
		defer mustClose(t, d)
		stepsWithRoom.Store(5)
		must(t, d.RaiseLevel(shardmap.NewestLevel))
		synctest.Wait()
		wantStore(t, fs, databaseName)
		must(t, d.Group(7).StoreLogs(sized(end+1, 1, 10_000)))
		stepsWithRoom.Store(1000)
		time.Sleep(2 * migrationRetry)
		wantStore(t, fs, segmentsName)
		wantEntries(t, d.Group(7), 10, sized(11, 201, 10_000))
	})
}

// The process ends when the new mark has its name, but before its directory is synced.
func TestLS4_ARestartMakesTheSwitchDurableBeforeItAcknowledges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewCrashableMem()
		var renamed, ended atomic.Bool
		o, _ := deadly(t, errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if _, err := fs.Stat(segmentsDir); err == nil && op.Kind == errorfs.OpRename && strings.Contains(op.Path, highWaterName) {
				renamed.Store(true)
			}
			if renamed.Load() && op.Kind == errorfs.OpFileSync && op.Path == testDir {
				ended.Store(true)
				return errorfs.ErrInjected
			}
			return nil
		})))
		d, end := oldLogs(t, o)
		time.Sleep(2 * markInterval) // so that the next mark is that of the migration
		must(t, d.RaiseLevel(shardmap.NewestLevel))
		<-d.Failed()
		if err := d.Close(); !ended.Load() {
			t.Fatalf("the database failed for another reason: %v", err)
		}
		var later hang.Point // keeps the next mark, which would sync the directory too, from being written
		later.Begin()
		d = openAsItIs(t, options(t, errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpCreate && strings.Contains(op.Path, highWaterName) {
				later.Pass()
			}
			return nil
		}))))
		must(t, d.Group(7).StoreLogs(entries(end+1, 3, 5)))
		left := crashed(fs)
		later.End()
		mustClose(t, d)
		if got := last(t, openDisk(t, left).Group(7)); got != end+3 {
			t.Errorf("the log ends at %d, but %d was acknowledged", got, end+3)
		}
	})
}

// Otherwise the segments would pass for an unfinished migration, and be deleted.
func TestLS4_SegmentsWithoutTheirMarkAreRefusedAndKept(t *testing.T) {
	fs := vfs.NewMem()
	d := mustOpen(t, options(t, fs))
	must(t, createLog(t, d, 7).StoreLogs(entries(11, 3, 5)))
	mustClose(t, d)
	mark := readFile(t, fs, highWaterPath)
	must(t, fs.Remove(highWaterPath))
	if _, err := Open(options(t, fs)); !isCorrupt(err) {
		t.Errorf("the database opens with the error %v", err)
	}
	writeFile(t, fs, highWaterPath, mark)
	wantEntries(t, openDisk(t, fs).Group(7), 10, entries(11, 3, 5))
}

func TestL3_TheLossOfTheNewestSegmentIsCorruption(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := mustOpen(t, options(t, fs))
	fill(t, createLog(t, d, 7))
	mustClose(t, d)
	must(t, errors.Join(fs.Remove(newestWAL(t, fs)), durable.SyncDir(fs, segmentsDir)))
	if _, err := Open(options(t, fs)); !isCorrupt(err) {
		t.Errorf("the database opens with the error %v", err)
	}
}

func TestADamagedEntryStopsTheDatabaseWithAdvice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		o, _ := deadly(t, fs)
		d := mustOpen(t, o)
		fill(t, createLog(t, d, 7))
		f, err := fs.OpenReadWrite(segmentsDir+"/00000001.log", vfs.WriteCategoryUnspecified)
		must(t, err)
		_, err = f.WriteAt([]byte("damage"), 5000)
		must(t, errors.Join(err, f.Close()))
		go func() { must(t, d.Group(7).GetLog(11, new(raft.Log))) }()
		<-d.Failed()
		if err := d.Close(); !isCorrupt(err) || !strings.Contains(err.Error(), "00000001.log is damaged") {
			t.Errorf("the database failed with %v", err)
		}
	})
}

func TestAStoppedNodesSegmentsAreReadWithoutAWrite(t *testing.T) {
	fs := vfs.NewCrashableMem()
	must(t, createLog(t, openDisk(t, fs), 7).StoreLogs(entries(11, 3, 5)))
	readOnly := newFaultyDisk(crashed(fs), func(op errorfs.Op) bool {
		return op.Kind.ReadOrWrite() == errorfs.OpIsWrite && op.Kind != errorfs.OpFileClose
	})
	readOnly.broken.Store(true)
	s, err := OpenStopped(readOnly, testDir, pebble.DefaultLogger)
	must(t, err)
	var l raft.Log
	must(t, errors.Join(s.Log(7).GetLog(13, &l), s.Close()))
	if want := entries(13, 1, 5)[0]; string(l.Data) != string(want.Data) {
		t.Errorf("the entry has %q, want %q", l.Data, want.Data)
	}
}

func isCorrupt(err error) bool {
	_, ok := errors.AsType[*CorruptError](err)
	return ok
}
