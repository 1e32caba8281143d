package diskspace

import (
	"bytes"
	"cmp"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/dbformat"
)

// A young database takes about what is in it, and not a full memtable's log for
// each of the small memtables that it begins with.
func TestLogsTakeWhatTheyHold(t *testing.T) {
	dir := t.TempDir()
	g := New(Options{FS: vfs.Default, Dir: dir})
	db, err := pebble.Open(dir, &pebble.Options{FS: g.FS(), MemTableSize: 128 * mib, Logger: quiet{}})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	value := make([]byte, 64<<10)
	for i := range 64 {
		if err := db.Set([]byte{byte(i)}, value, pebble.Sync); err != nil {
			t.Fatal(err)
		}
	}
	if got := allocated(t, dir, "*.log"); got < 4*mib || got > 32*mib {
		t.Errorf("4 MiB in the logs take %d MiB of disk", got/mib)
	}
}

type quiet struct{}

func (quiet) Infof(string, ...any)  {}
func (quiet) Errorf(string, ...any) {}
func (quiet) Fatalf(f string, args ...any) {
	panic(f)
}

func allocated(t *testing.T, dir, pattern string) (sum int64) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(names) == 0 {
		t.Fatalf("no %s in %s: %v", pattern, dir, err)
	}
	for _, name := range names {
		info, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		sum += info.Sys().(*syscall.Stat_t).Blocks * 512
	}
	return sum
}

// Blocks are there before they are written, up to what was asked for, and steps
// grow with the file.
func TestStepsAheadOfTheWrites(t *testing.T) {
	a := ahead{wanted: 100 * mib}
	steps, taken := 0, int64(0)
	for a.written < 100*mib {
		offset, length := a.step(10_000)
		if length > 0 {
			if steps++; offset != taken {
				t.Fatalf("a step begins at %d, the last one ended at %d", offset, taken)
			}
			taken += length
		}
		a.written += 10_000
		if taken < min(a.written, 100*mib) || taken > 2*a.written+firstStep && taken > a.written+largestStep {
			t.Fatalf("%d bytes are taken for %d written", taken, a.written)
		}
	}
	if steps < 10 || steps > 30 {
		t.Errorf("%d steps", steps)
	}
	if _, length := a.step(1000); length != 0 {
		t.Errorf("%d bytes beyond what was asked for", length)
	}
	if _, length := new(ahead).step(1000); length != 0 {
		t.Errorf("%d bytes that nobody asked for", length)
	}
}

// A log that is synced in small pieces seldom grows at a sync, one with large pieces is written
// once, and zeros never take the place of what was written.
func TestZerosGoAheadOfSmallSyncs(t *testing.T) {
	for _, piece := range []int{700, 2 * smallSync} {
		r := newRig(t, nil)
		f, err := r.FS().Create("d/1.log", vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Preallocate(0, 8*mib); err != nil {
			t.Fatal(err)
		}
		var want []byte
		size, grown := int64(0), 0
		for len(want) < 2*mib {
			p := bytes.Repeat([]byte{byte(len(want)) | 1}, piece)
			want = append(want, p...)
			_, err := f.Write(p)
			info, statErr := f.Stat()
			if err := cmp.Or(err, statErr, f.SyncData()); err != nil {
				t.Fatal(err)
			}
			if info.Size() > size {
				size, grown = info.Size(), grown+1
			}
		}
		got, err := io.ReadAll(io.NewSectionReader(f, 0, size))
		if err := cmp.Or(err, f.Close()); err != nil || !bytes.Equal(bytes.TrimRight(got, "\x00"), want) {
			t.Errorf("pieces of %d bytes: the file is not what was written: %v", piece, err)
		}
		if zeros := len(got) - len(want); grown > 60 || zeros > mostZeros || piece > smallSync && zeros > 0 {
			t.Errorf("pieces of %d bytes: it has grown %d times, and ends with %d zeros", piece, grown, zeros)
		}
	}
}

// The power is cut again and again, in a database's first log and in later ones.
func TestP1_ALogThatEndsInZerosIsReplayed(t *testing.T) {
	mem, random := vfs.NewCrashableMem(), rand.New(rand.NewPCG(1, 1))
	for round := range 30 {
		db, err := pebble.Open("", &pebble.Options{FS: New(Options{FS: mem}).FS(), FormatMajorVersion: dbformat.Version, Logger: quiet{}})
		if err != nil {
			t.Fatal(err)
		}
		for before := 0; before < round; before += 3 {
			_, closer, err := db.Get([]byte{byte(before), 0})
			if err != nil || closer.Close() != nil {
				t.Fatalf("the last write of round %d, in round %d: %v", before, round, err)
			}
		}
		for left := random.IntN(250); left >= 0; left-- {
			if value := bytes.Repeat([]byte("v"), 1500); round%3 == 0 {
				err = db.Set([]byte{byte(round), byte(left)}, value, pebble.Sync)
			} else { // as an idle node does: the next start has nothing to flush
				err = db.LogData(value, pebble.Sync)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		mem = mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: random})
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
