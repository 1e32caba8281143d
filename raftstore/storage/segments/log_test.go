package segments

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

const (
	testDir          = "segments"
	testSegmentBytes = 16 << 10
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func options(fs vfs.FS) Options {
	return Options{
		FS: fs, Dir: testDir, SegmentBytes: testSegmentBytes,
		Room: func(uint64) bool { return true }, Reclaimable: func() {}, Damaged: func(EntryID, error) {},
	}
}

func create(t testing.TB, fs vfs.FS) *Log {
	t.Helper()
	l, err := Create(options(fs))
	must(t, err)
	return l
}

func reopen(t testing.TB, fs vfs.FS) *Log {
	t.Helper()
	r, err := Recover(options(fs))
	must(t, err)
	must(t, r.Resume())
	return r.Log
}

func powerCut(fs *vfs.MemFS) *vfs.MemFS { return fs.CrashClone(vfs.CrashCloneCfg{}) }

// watched calls a function before each operation on a disk, and fails the operation with its error.
func watched(fs vfs.FS, before func(errorfs.Op) error) vfs.FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(before))
}

func entry(group, index uint64, size int) Change {
	return Change{Kind: PutEntry, Group: group, Index: index, Head: fmt.Append(nil, group, index), Body: bytes.Repeat([]byte{byte(index)}, size)}
}

func deletion(group, first, end uint64) Change {
	return Change{Kind: DeleteEntries, Group: group, Index: first, End: end}
}

func commit(t testing.TB, l *Log, changes ...Change) {
	t.Helper()
	must(t, l.Write(changes))
	must(t, l.Sync())
}

// fill commits the entries of a group from first to end, each of 1,000 bytes.
func fill(t testing.TB, l *Log, group, first, end uint64) {
	t.Helper()
	for index := first; index < end; index++ {
		commit(t, l, entry(group, index, 1000))
	}
}

func wantEntry(t testing.TB, l *Log, want Change) {
	t.Helper()
	got, err := l.Read(want.Group, want.Index)
	if err != nil || !bytes.Equal(got.Head, want.Head) || !bytes.Equal(got.Body, want.Body) {
		t.Fatalf("entry %d of group %d has the head %q and %d bytes, want %q and %d: %v",
			want.Index, want.Group, got.Head, len(got.Body), want.Head, len(want.Body), err)
	}
}

func wantLast(t testing.TB, l *Log, group, want uint64) {
	t.Helper()
	if got := l.Contents().Groups[group].Last; got != want {
		t.Fatalf("the last entry is %d, want %d", got, want)
	}
}

func readFile(t testing.TB, fs vfs.FS, path string) []byte {
	t.Helper()
	f, err := fs.Open(path)
	must(t, err)
	b, err := io.ReadAll(f)
	must(t, errors.Join(err, f.Close()))
	return b
}

func overwrite(t testing.TB, fs vfs.FS, path string, offset int, b []byte) {
	t.Helper()
	f, err := fs.OpenReadWrite(path, writeCategory)
	must(t, err)
	_, err = f.WriteAt(b, int64(offset))
	must(t, errors.Join(err, f.Sync(), f.Close()))
}

// allFiles returns the contents of all files, one after the other.
func allFiles(t testing.TB, fs vfs.FS) (all []byte) {
	t.Helper()
	names, err := fs.List(testDir)
	must(t, err)
	for _, name := range names {
		all = append(all, readFile(t, fs, fs.PathJoin(testDir, name))...)
	}
	return all
}

// reference is a log in its simplest form.
type reference struct {
	entries map[[2]uint64]Change
	records map[string][]byte
}

func (r reference) drawAndApply(rng *rand.Rand) Change {
	group, index := rng.Uint64N(3), rng.Uint64N(60)
	key := fmt.Append(nil, "record ", index%5)
	switch rng.IntN(10) {
	case 0:
		c := deletion(group, index, index+rng.Uint64N(20))
		maps.DeleteFunc(r.entries, func(at [2]uint64, _ Change) bool { return at[0] == group && c.Index <= at[1] && at[1] < c.End })
		return c
	case 1:
		r.records[string(key)] = fmt.Append(nil, rng.Int())
		return Change{Kind: SetRecord, Head: key, Body: r.records[string(key)]}
	case 2:
		delete(r.records, string(key))
		return Change{Kind: DeleteRecord, Head: key}
	}
	for r.entries[[2]uint64{group, index}].Kind != 0 && rng.IntN(8) > 0 { // so that runs form
		index++
	}
	r.entries[[2]uint64{group, index}] = entry(group, index, rng.IntN(2000))
	return r.entries[[2]uint64{group, index}]
}

func (r reference) compare(t *testing.T, l *Log) {
	t.Helper()
	contents := l.Contents()
	if !maps.EqualFunc(contents.Records, r.records, bytes.Equal) {
		t.Fatalf("the records are %q, want %q", contents.Records, r.records)
	}
	var stored uint64
	for _, span := range contents.Groups {
		stored += span.Entries
	}
	if stored != uint64(len(r.entries)) {
		t.Fatalf("%d entries are stored, want %d", stored, len(r.entries))
	}
	for _, c := range r.entries {
		wantEntry(t, l, c)
	}
}

func TestSG1_ALogEqualsItsReferenceThroughCleaningAndPowerCuts(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 1))
			fs := vfs.NewCrashableMem()
			l := create(t, fs)
			want := reference{make(map[[2]uint64]Change), make(map[string][]byte)}
			for range 30 {
				for range rng.IntN(20) {
					must(t, l.Write([]Change{want.drawAndApply(rng), want.drawAndApply(rng)}))
				}
				must(t, l.Clean(t.Context(), []Effort{Routine, Routine, Routine, WithoutCopying, Thorough, Complete}[rng.IntN(6)]))
				if rng.IntN(4) == 0 {
					must(t, l.Sync())
					fs = powerCut(fs)
					l = reopen(t, fs)
				}
				want.compare(t, l)
			}
		})
	}
}

func TestSG3_EveryChangedByteBeforeTheLastSyncIsDamage(t *testing.T) {
	fs := vfs.NewCrashableMem()
	l := create(t, fs)
	for index := range uint64(5) {
		commit(t, l, entry(7, index, 10))
	}
	proven := l.writer.end
	commit(t, l) // as the probe of an idle disk does
	for at, b := range readFile(t, fs, l.newest.path)[:proven] {
		hurt := powerCut(fs)
		overwrite(t, hurt, l.newest.path, at, []byte{b ^ 0x30})
		if _, err := Recover(options(hurt)); !isDamage(err) {
			t.Errorf("with byte %d of %d changed, the log opens with the error %v", at, proven, err)
		}
	}
}

func TestSG8_AFlippedBitCostsAtMostTheEntryThatHasIt(t *testing.T) {
	fs := vfs.NewCrashableMem()
	l := create(t, fs)
	checkpointEnd := l.writer.end
	// The groups and indexes differ by one bit, so that a flip can make one entry look like another.
	changes := []Change{entry(6, 2, 5), entry(7, 2, 5), {Kind: SetRecord, Head: []byte("vote")}, deletion(8, 0, 9), entry(7, 3, 5)}
	commit(t, l, changes...)
	slots, proven := slices.Clone(l.writer.slots), l.writer.end
	commit(t, l, entry(7, 4, 5))
	original := readFile(t, fs, l.newest.path)
	for bit := range 8 * proven {
		at := bit / 8
		hit := slices.IndexFunc(slots, func(s slot) bool { return int(s.offset) <= at && at < int(s.offset+s.length) })
		hurt := powerCut(fs)
		overwrite(t, hurt, l.newest.path, at, []byte{original[at] ^ 1<<(bit%8)})
		r, err := Recover(options(hurt))
		if at < checkpointEnd || hit >= 0 && changes[hit].Kind != PutEntry {
			if !isDamage(err) {
				t.Fatalf("with bit %d flipped, the log opens with the error %v", bit, err)
			}
			continue
		}
		must(t, err)
		if hit >= 0 && !slices.Equal(r.Flipped, []EntryID{{changes[hit].Group, changes[hit].Index}}) || hit < 0 && r.Flipped != nil {
			t.Fatalf("bit %d is in change %d, but the start reports %v", bit, hit, r.Flipped)
		}
		must(t, r.Resume())
		again := reopen(t, powerCut(hurt))
		for i, c := range append(changes, entry(7, 4, 5)) {
			if _, err := again.Read(c.Group, c.Index); i == hit && !isDamage(err) {
				t.Fatalf("with bit %d flipped, its entry is read with the error %v", bit, err)
			}
			if i != hit && c.Kind == PutEntry {
				wantEntry(t, again, c)
			}
		}
	}
}

func TestSG8_TheCleanerReportsADamagedEntryAndKeepsItsPlace(t *testing.T) {
	fs := vfs.NewCrashableMem()
	l := create(t, fs)
	var reported []EntryID
	l.opts.Damaged = func(entry EntryID, _ error) { reported = append(reported, entry) }
	fill(t, l, 7, 1, 4)
	path := l.newest.path
	overwrite(t, fs, path, 1500, make([]byte, 100))
	must(t, l.Clean(t.Context(), Complete))
	if _, err := fs.Stat(path); err == nil || !slices.Equal(reported, []EntryID{{7, 2}}) {
		t.Errorf("looking for the damaged file gives the error %v, and %v were reported", err, reported)
	}
	l = reopen(t, powerCut(fs))
	if _, err := l.Read(7, 2); !isDamage(err) {
		t.Errorf("the entry is read with the error %v", err)
	}
	wantEntry(t, l, entry(7, 3, 1000))
}

func TestSG8_ASegmentEndsWhenDamageIsFoundInIt(t *testing.T) {
	fs := vfs.NewCrashableMem()
	l := create(t, fs)
	fill(t, l, 7, 1, 4)
	overwrite(t, fs, l.newest.path, 1500, make([]byte, 100))
	if _, err := l.Read(7, 2); !isDamage(err) {
		t.Fatalf("the entry is read with the error %v", err)
	}
	commit(t, l)
	wantLast(t, reopen(t, powerCut(fs)), 7, 3)
}

// tornLog has the entries 1 and 3. The disk has lost entry 2, which was not synced before 3 was written.
func tornLog(t *testing.T) *vfs.MemFS {
	fs := vfs.NewCrashableMem()
	l := create(t, fs)
	commit(t, l, entry(7, 1, 100))
	lost := l.writer.end
	must(t, l.Write([]Change{entry(7, 2, 100)}))
	commit(t, l, entry(7, 3, 100))
	overwrite(t, fs, l.newest.path, lost+50, make([]byte, 20))
	return powerCut(fs)
}

func TestSG3_AHoleInWhatWasNotSyncedIsATornEnd(t *testing.T) {
	wantLast(t, reopen(t, tornLog(t)), 7, 1)
}

func TestSG6_WhatLayBehindATornEndDoesNotReturn(t *testing.T) {
	fs := tornLog(t)
	commit(t, reopen(t, fs), entry(7, 2, 100))
	wantLast(t, reopen(t, powerCut(fs)), 7, 2)
}

func TestSG3_DamageToASealedSegmentIsNeverReadAsAnEntry(t *testing.T) {
	fs := vfs.NewCrashableMem()
	l := create(t, fs)
	path := l.newest.path
	commit(t, l, entry(7, 1, 10), entry(7, 2, 10), entry(8, 1, 10))
	must(t, l.inTurn(l.rotate))
	found := 0
	for at, b := range readFile(t, fs, path) {
		overwrite(t, fs, path, at, []byte{b ^ 0x10})
		for _, want := range []Change{entry(7, 1, 10), entry(7, 2, 10), entry(8, 1, 10)} {
			if _, err := l.Read(want.Group, want.Index); isDamage(err) {
				found++
			} else {
				wantEntry(t, l, want)
			}
		}
		overwrite(t, fs, path, at, []byte{b})
	}
	if least := 3 * (10 + slotBytes); found < least {
		t.Errorf("%d changed bytes were found, want at least %d", found, least)
	}
}

func TestAMissingSegmentIsDamage(t *testing.T) {
	fs := vfs.NewCrashableMem()
	l := create(t, fs)
	fill(t, l, 7, 0, 50)
	must(t, fs.Remove(l.path(2)))
	if _, err := Recover(options(fs)); !isDamage(err) || !strings.Contains(err.Error(), l.path(2)) {
		t.Errorf("the log opens with the error %v", err)
	}
}

func TestAnUnknownChangeIsAnotherFormat(t *testing.T) {
	fs := vfs.NewMem()
	_, err := create(t, fs).writer.append([]Change{{Kind: 99}})
	must(t, err)
	if _, err := Recover(options(fs)); !errors.Is(err, ErrFormat) {
		t.Errorf("the log opens with the error %v", err)
	}
}

func TestSG4_TheFormerFramesOfAReusedFileAreNotReplayed(t *testing.T) {
	fs := vfs.NewCrashableMem()
	l := create(t, fs)
	fill(t, l, 7, 0, 20)
	commit(t, l, deletion(7, 0, 20))
	must(t, l.Clean(t.Context(), Routine))
	must(t, l.inTurn(l.rotate))
	if l.newest.size < testSegmentBytes {
		t.Fatal("no file was reused")
	}
	// The frames have the sizes of the former ones, so one of those begins where these end.
	fill(t, l, 7, 0, 3)
	wantLast(t, reopen(t, powerCut(fs)), 7, 2)
}

func TestSG5_ASegmentIsFreedOnlyAfterItsDeletionIsDurable(t *testing.T) {
	fs := vfs.NewCrashableMem()
	l := create(t, fs)
	fill(t, l, 7, 0, 40)
	must(t, l.Write([]Change{deletion(7, 0, 39)}))
	must(t, l.Clean(t.Context(), WithoutCopying))
	dir, err := fs.OpenDir(testDir) // a file system may write a directory at any time
	must(t, err)
	must(t, dir.Sync())
	wantEntry(t, reopen(t, powerCut(fs)), entry(7, 39, 1000))
}

// pauseRead makes the next read of a file wait until resume is closed, once paused is set.
func pauseRead(paused *atomic.Bool, resume chan struct{}) vfs.FS {
	return watched(vfs.NewMem(), func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt && paused.Swap(false) {
			<-resume
		}
		return nil
	})
}

func TestSG5_ASegmentIsFreedOnlyAfterItsReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var paused atomic.Bool
		resume := make(chan struct{})
		l := create(t, pauseRead(&paused, resume))
		fill(t, l, 7, 0, 40)
		paused.Store(true)
		done := make(chan error, 2)
		go func() {
			_, err := l.Read(7, 0)
			done <- err
		}()
		synctest.Wait()
		go func() { done <- l.Clean(t.Context(), Complete) }()
		synctest.Wait()
		if len(done) > 0 {
			t.Error("the segment was freed during a read")
		}
		close(resume)
		must(t, errors.Join(<-done, <-done))
	})
}

func TestACopyDoesNotUndoALaterWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var paused atomic.Bool
		resume := make(chan struct{})
		l := create(t, pauseRead(&paused, resume))
		fill(t, l, 7, 1, 2)
		paused.Store(true)
		done := make(chan error)
		go func() { done <- l.Clean(t.Context(), Complete) }()
		synctest.Wait()
		commit(t, l, entry(7, 1, 5))
		close(resume)
		must(t, <-done)
		wantEntry(t, l, entry(7, 1, 5))
	})
}

func TestSG6_AStartWritesAgainWhatMayNotBeDurable(t *testing.T) {
	fs := vfs.NewMem()
	l := create(t, fs)
	commit(t, l, entry(7, 1, 100))
	unsynced := int64(l.writer.end)
	must(t, l.Write([]Change{entry(7, 2, 100)}))
	var offsets []int64
	reopen(t, watched(fs, func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWriteAt {
			offsets = append(offsets, op.Offset)
		}
		return nil
	}))
	if !slices.Contains(offsets, unsynced) {
		t.Errorf("the start wrote at %v, but not at %d", offsets, unsynced)
	}
}

func TestSG7_NoSyncSucceedsAfterOneHasFailed(t *testing.T) {
	var failOnce atomic.Bool
	l := create(t, watched(vfs.NewMem(), func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSyncData && failOnce.Swap(false) {
			return errorfs.ErrInjected
		}
		return nil
	}))
	must(t, l.Write([]Change{entry(7, 1, 100)}))
	failOnce.Store(true)
	for attempt := range 2 {
		if err := l.Sync(); !errors.Is(err, errorfs.ErrInjected) {
			t.Errorf("sync %d returned %v", attempt, err)
		}
	}
}

func TestAStartReadsOnlyTheNewestSegment(t *testing.T) {
	fs := vfs.NewMem()
	l := create(t, fs)
	fill(t, l, 7, 0, 200)
	var read []string
	reopen(t, watched(fs, func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt || op.Kind == errorfs.OpFileRead {
			read = append(read, op.Path)
		}
		return nil
	}))
	if !slices.Equal(read, []string{l.newest.path}) {
		t.Errorf("a start with %d segments read %v", len(l.segments), read)
	}
}

// churn writes 2 MB to a busy group that keeps 30 entries, and a small entry to a quiet group after
// every tenth. It returns the largest size of all files.
func churn(t *testing.T, fs vfs.FS, l *Log) (peak int) {
	for index := uint64(40); index < 2040; index += 10 {
		fill(t, l, 7, index, index+10)
		commit(t, l, entry(8, index/10, 10), deletion(7, 0, index-20))
		must(t, l.Clean(t.Context(), Routine))
		peak = max(peak, len(allFiles(t, fs)))
	}
	return peak
}

func TestAQuietGroupDoesNotKeepTheSegmentsOfABusyOne(t *testing.T) {
	fs := vfs.NewMem()
	if peak, most := churn(t, fs, create(t, fs)), 12*testSegmentBytes; peak > most {
		t.Errorf("the files took %d bytes, want at most %d", peak, most)
	}
}

func TestEntriesAreWrittenAboutOnce(t *testing.T) {
	fs := vfs.NewMem()
	l := create(t, fs)
	fill(t, l, 9, 0, 100) // an idle group, whose full segments must stay where they are
	churn(t, fs, l)
	if written, most := l.WrittenBytes(), uint64(2100*1000*115/100); written > most {
		t.Errorf("%d bytes were written, want at most %d", written, most)
	}
}

func TestRestartsLeaveFewFiles(t *testing.T) {
	fs := vfs.NewMem()
	l := create(t, fs)
	for index := range uint64(50) {
		commit(t, l, entry(7, index, 10))
		must(t, l.Close())
		l = reopen(t, fs)
		must(t, l.Clean(t.Context(), Routine))
	}
	if names, err := fs.List(testDir); err != nil || len(names) > allowedWaste+2 {
		t.Errorf("the files are %v: %v", names, err)
	}
}

func TestAThoroughCleaningLeavesLittleMoreThanTheEntries(t *testing.T) {
	fs := vfs.NewMem()
	l := create(t, fs)
	churn(t, fs, l)
	commit(t, l, deletion(7, 0, 2039))
	must(t, l.Clean(t.Context(), Thorough))
	if size := len(allFiles(t, fs)); size > testSegmentBytes {
		t.Errorf("the files take %d bytes", size)
	}
}

func TestCleaningCopiesNothingWithoutRoom(t *testing.T) {
	l := create(t, vfs.NewMem())
	for index := range uint64(200) {
		commit(t, l, entry(8, index, 10), entry(7, index, 1000), deletion(7, 0, index))
	}
	l.opts.Room = func(uint64) bool { return false }
	before := l.WrittenBytes()
	if err := l.Clean(t.Context(), Routine); !errors.Is(err, ErrNoRoom) || l.WrittenBytes() != before {
		t.Errorf("the cleaning wrote %d bytes, and returned %v", l.WrittenBytes()-before, err)
	}
}

func TestACleaningWithoutFileDescriptorsLeavesTheLogWritable(t *testing.T) {
	for _, kind := range []errorfs.OpKind{errorfs.OpOpenDir, errorfs.OpCreate, errorfs.OpOpen} {
		var exhausted atomic.Bool
		l := create(t, watched(vfs.NewMem(), func(op errorfs.Op) error {
			if op.Kind == kind && exhausted.Load() {
				return syscall.EMFILE
			}
			return nil
		}))
		exhausted.Store(true)
		if err := l.Clean(t.Context(), Complete); !errors.Is(err, syscall.EMFILE) {
			t.Errorf("the cleaning returned %v", err)
		}
		commit(t, l, entry(7, 1, 10))
	}
}

func TestALongLogKeepsFewFilesOpen(t *testing.T) {
	const entries = 2 * maxOpenSegments * testSegmentBytes / 1000
	fs := vfs.NewMem()
	fill(t, create(t, fs), 7, 0, entries)
	l := reopen(t, fs)
	for index := range uint64(entries) {
		wantEntry(t, l, entry(7, index, 1000))
	}
	open := 0
	for _, s := range l.segments {
		if s.file != nil {
			open++
		}
	}
	if open > maxOpenSegments {
		t.Errorf("%d files of %d segments are open", open, len(l.segments))
	}
}

func TestACompleteCleaningLeavesNoDeletedEntry(t *testing.T) {
	fs := vfs.NewMem()
	l := create(t, fs)
	secret := []byte("a deleted value")
	for index := range uint64(100) {
		commit(t, l, Change{Kind: PutEntry, Group: 7, Index: index, Body: secret}, entry(8, index, 1000))
	}
	commit(t, l, deletion(8, 0, 50), deletion(7, 0, 100))
	must(t, l.Clean(t.Context(), Routine))
	must(t, l.Clean(t.Context(), Complete))
	if bytes.Contains(allFiles(t, fs), secret) {
		t.Error("a file still has the value")
	}
}
