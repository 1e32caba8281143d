package logstore

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/dbformat"
	"github.com/ringfort/ringfort/internal/durable"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/hang"
	"github.com/ringfort/ringfort/raftstore/storage/pebblefix"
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

// asOldRelease closes a database, and returns a disk that has its contents in Pebble. Unless they are
// flushed, they are in Pebble's write-ahead log.
func asOldRelease(t *testing.T, d *DB, flushed bool) *vfs.MemFS {
	fs := vfs.NewCrashableMem()
	must(t, durable.MakeDir(fs, oldDir, 0o700))
	p, err := pebble.Open(oldDir, &pebble.Options{
		FS: fs, FormatMajorVersion: dbformat.Version, MemTableSize: 8 << 20, Logger: pebblefix.Logger{Log: d.opts.Logger, Fatal: d.fail},
	})
	must(t, err)
	contents := d.segments.Contents()
	for key, value := range contents.Records {
		must(t, p.Set([]byte(key), value, pebble.Sync))
	}
	for group, span := range contents.Groups {
		for index := span.First; index <= span.Last; index++ {
			c, err := d.segments.Read(group, index)
			must(t, err)
			must(t, p.Set(entryKey(group, index), slices.Concat(c.Head, c.Body), pebble.Sync))
		}
	}
	if flushed {
		must(t, p.Flush())
	}
	must(t, errors.Join(p.Close(), d.Close()))
	mark := d.highWater.written
	mark.migrated = false
	writeFile(t, fs, highWaterPath, encodeHighWater(mark))
	return fs
}

const oldDir = testDir + "/" + databaseName

// oldLogs returns the disk of an earlier release with 200 kB in group 7, and a description of its logs.
func oldLogs(t *testing.T, flushed bool) (fs *vfs.MemFS, contents string) {
	d := mustOpen(t, options(t, vfs.NewMem()))
	g := createLog(t, d, 7)
	must(t, g.StoreLogs(sized(11, 20, 10_000)))
	must(t, errors.Join(castVote(g, 5, "a"), g.Truncate(12), d.RaiseLevel(8), d.Retire(8, 3), d.Quarantine(9, 4, "bad")))
	contents, err := describe(d)
	must(t, err)
	return asOldRelease(t, d, flushed), contents
}

func wantConverted(t *testing.T, fs vfs.FS, want string) {
	t.Helper()
	d := mustOpen(t, options(t, fs))
	defer mustClose(t, d)
	if got, err := describe(d); err != nil || got != want || d.Level() != 8 {
		t.Fatalf("the logs have cluster version %d and differ: %v\n%.300s\nwant\n%.300s", d.Level(), err, got, want)
	}
	wantStore(t, fs, segmentsName)
}

// cutEverywhere opens a database, and returns what a power cut before each of its writes could leave.
func cutEverywhere(t *testing.T, fs *vfs.MemFS) []powerCut {
	c := &cutter{t: t, fs: fs, rng: rand.New(rand.NewPCG(1, 2))}
	mustClose(t, mustOpen(t, options(t, errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			c.change(func() {
				c.take(op.Path)
				c.cuts = append(c.cuts, powerCut{fs: crashed(fs)})
			})
		}
		return nil
	})))))
	if len(c.cuts) < 20 {
		t.Fatalf("only %d power cuts", len(c.cuts))
	}
	return c.cuts
}

func TestLS4_AConversionSurvivesAPowerCutAtEveryStep(t *testing.T) {
	for _, flushed := range []bool{false, true} {
		fs, want := oldLogs(t, flushed)
		for _, cut := range cutEverywhere(t, fs) {
			wantConverted(t, cut.fs, want)
		}
	}
}

func TestLS4_AFirstStartSurvivesAPowerCutAtEveryStep(t *testing.T) {
	for _, cut := range cutEverywhere(t, vfs.NewCrashableMem()) {
		createLog(t, openDisk(t, cut.fs), 7)
		wantStore(t, cut.fs, segmentsName)
	}
}

func TestLS4_AConversionWithoutRoomLeavesTheOldLogs(t *testing.T) {
	for name, lack := range map[string]func(*Options){
		"known before": func(o *Options) { o.RoomToConvert = func(bytes uint64) bool { return bytes < 190_000 } },
		"met while copying": func(o *Options) {
			fs := o.FS
			o.FS = errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if _, err := fs.Stat(segmentsDir + "/00000002.log"); err == nil && op.Kind == errorfs.OpFileWrite {
					return syscall.EDQUOT
				}
				return nil
			}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			fs, want := oldLogs(t, false)
			o := options(t, fs)
			lack(&o)
			if _, err := Open(o); !errors.Is(err, kverr.NoSpace) || !strings.Contains(err.Error(), "free disk space") {
				t.Fatalf("the database opens with the error %v", err)
			}
			wantStore(t, fs, databaseName)
			wantConverted(t, fs, want)
		})
	}
}

func TestL3_DamagedOldLogsAreRefusedAndKept(t *testing.T) {
	flip := func(suffix string, share float64) func(*vfs.MemFS) {
		return func(fs *vfs.MemFS) {
			names, err := fs.List(oldDir)
			must(t, err)
			for _, name := range names {
				if b := readFile(t, fs, oldDir+"/"+name); strings.HasSuffix(name, suffix) && len(b) > 0 {
					b[int(float64(len(b))*share)] ^= 0x40
					writeFile(t, fs, oldDir+"/"+name, b)
				}
			}
		}
	}
	for name, damage := range map[string]func(*vfs.MemFS){
		"table":             flip(".sst", 0.1),
		"write-ahead log":   flip(".log", 0.5),
		"end of that log":   flip(".log", 0.99),
		"missing mark":      func(fs *vfs.MemFS) { must(t, fs.Remove(highWaterPath)) },
		"missing directory": func(fs *vfs.MemFS) { must(t, errors.Join(fs.RemoveAll(oldDir), fs.MkdirAll(oldDir, 0o700))) },
	} {
		t.Run(name, func(t *testing.T) {
			fs, _ := oldLogs(t, name == "table")
			damage(fs)
			if _, err := Open(options(t, fs)); !isCorrupt(err) {
				t.Errorf("the database opens with the error %v", err)
			}
			wantStore(t, fs, databaseName)
		})
	}
}

// The process ends when the new mark has its name, but before its directory is synced.
func TestLS4_ARestartMakesTheSwitchDurableBeforeItAcknowledges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs, _ := oldLogs(t, false)
		const end = 30
		var renamed, ended atomic.Bool
		o := options(t, errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpRename && strings.Contains(op.Path, highWaterName) {
				renamed.Store(true)
			}
			if renamed.Load() && op.Kind == errorfs.OpFileSync && op.Path == testDir {
				ended.Store(true)
				return errorfs.ErrInjected
			}
			return nil
		})))
		if _, err := Open(o); !ended.Load() {
			t.Fatalf("the database failed for another reason: %v", err)
		}
		var later hang.Point // keeps the next mark, which would sync the directory too, from being written
		later.Begin()
		d := mustOpen(t, options(t, errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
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

// Otherwise the segments would pass for an unfinished conversion, and be deleted.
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
	writeFile(t, fs, highWaterPath, encodeHighWater(highWaterFile{}))
	if _, err := Open(options(t, fs)); !isCorrupt(err) {
		t.Errorf("with an outdated mark, the database opens with the error %v", err)
	}
	writeFile(t, fs, highWaterPath, mark)
	wantEntries(t, openDisk(t, fs).Group(7), 10, entries(11, 3, 5))
}

func TestL3_TheLossOfTheNewestSegmentIsCorruption(t *testing.T) {
	fs := vfs.NewCrashableMem()
	d := mustOpen(t, options(t, fs))
	fill(t, createLog(t, d, 7))
	must(t, d.highWater.write())
	fs = crashed(fs) // after a stop, the newest segment has only a checkpoint
	mustClose(t, d)
	must(t, errors.Join(fs.Remove(newestWAL(t, fs)), durable.SyncDir(fs, segmentsDir)))
	if _, err := Open(options(t, fs)); !isCorrupt(err) {
		t.Errorf("the database opens with the error %v", err)
	}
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
