package logstore

import (
	"bytes"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

// zeroEntry overwrites the data of an entry of term 5 in the files.
func zeroEntry(t *testing.T, fs vfs.FS, index uint64) {
	t.Helper()
	data := entries(index, 1, 5)[0].Data
	names, err := fs.List(segmentsDir)
	must(t, err)
	for _, name := range names {
		if at := bytes.Index(readFile(t, fs, segmentsDir+"/"+name), data); at >= 0 {
			f, err := fs.OpenReadWrite(segmentsDir+"/"+name, vfs.WriteCategoryUnspecified)
			must(t, err)
			_, err = f.WriteAt(make([]byte, len(data)), int64(at))
			must(t, err)
			must(t, f.Sync())
			must(t, f.Close())
		}
	}
}

func wantDamage(t *testing.T, g *Group, want uint64) {
	t.Helper()
	if index, cause := g.Damage(); index != want || (cause == nil) != (want == 0) {
		t.Fatalf("the damage is at %d, want %d: %v", index, want, cause)
	}
}

// damagedLog has the entries 11 to 20, and was damaged after a stop.
func damagedLog(t *testing.T, index uint64) (*vfs.MemFS, *Group) {
	fs := vfs.NewCrashableMem()
	d := mustOpen(t, options(t, fs))
	must(t, createLog(t, d, 7).StoreLogs(entries(11, 10, 5)))
	mustClose(t, d)
	zeroEntry(t, fs, index)
	return fs, openDisk(t, fs).Group(7)
}

func TestLS5_ATruncationPassesADamagedEntryAndItsPins(t *testing.T) {
	_, g := damagedLog(t, 15)
	g.Pin(16)
	must(t, g.Truncate(18))
	wantDamage(t, g, 15)
	if err := g.GetLog(15, new(raft.Log)); !IsDamagedEntry(err) || !strings.Contains(err.Error(), ".log is damaged") {
		t.Errorf("the entry is read with the error %v", err)
	}
	wantEntries(t, g, 10, append(entries(11, 4, 5), entries(16, 5, 5)...))
	must(t, g.Truncate(18))
	wantDamage(t, g, 0)
	wantEntries(t, g, 18, entries(18, 3, 5))
}

func TestLS5_ALogKeepsItsLengthWhenItsLastEntryIsDamaged(t *testing.T) {
	fs, g := damagedLog(t, 20)
	must(t, g.Truncate(20))
	must(t, g.db.highWater.write())
	fs = crashed(fs)
	g = openDisk(t, fs).Group(7)
	wantDamage(t, g, 20)
	if first(t, g) != 10 || last(t, g) != 20 {
		t.Fatalf("the log goes from %d to %d", first(t, g), last(t, g))
	}
	must(t, g.DropThrough(20, 5))
	wantDamage(t, g, 0)
	if info := openDisk(t, crashed(fs)).Info(7); info.Boundary != 20 || info.BoundaryTerm != 5 || info.LastIndex != 20 {
		t.Errorf("after a crash, the log is %+v", info)
	}
}

func TestLS5_ACheckReadsPastTheCache(t *testing.T) {
	fs := vfs.NewMem()
	g := createLog(t, openDisk(t, fs), 7)
	must(t, g.StoreLogs(entries(11, 10, 5)))
	zeroEntry(t, fs, 12)
	zeroEntry(t, fs, 17)
	must(t, g.Check(0, 99, func(int) error { return nil }))
	wantDamage(t, g, 17)
}
