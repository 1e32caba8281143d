package history

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/history/changes"
)

func TestHF2_WhatWasSyncedSurvivesAPowerCut(t *testing.T) {
	for seed := range uint64(20) {
		rng, fs := rand.New(rand.NewPCG(seed, 0)), vfs.NewCrashableMem()
		f := newFixture(t, fs)
		f.limit.Store(4 << 20)
		synced := 1 + rng.Uint64N(1000)
		f.fill(Span{ring, 0, synced}, "k")
		f.Sync()
		f.fill(Span{ring, synced, synced + 200}, "k")
		f.restart(fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: int(seed%3) * 45, RNG: rng}))
		f.wantHistory(Span{ring, 0, synced})

		f.appended = f.appended[:synced]
		f.fill(Span{ring, synced, synced + 300}, "k") // the Raft log is replayed
		f.wantHistory(Span{ring, 0, synced + 300})
	}
}

func TestRepeatedReplaysTakeNoMoreSpace(t *testing.T) {
	f := newFixture(t, vfs.NewMem())
	f.fill(Span{ring, 0, 10}, "k")
	for range 5 {
		f.restart(f.dir.fs)
		f.appended = f.appended[:10]
		f.fill(Span{ring, 10, 100}, "k")
	}
	f.Sync()
	f.wantHistory(Span{ring, 0, 100})
	if files := f.Stats().Files; files != 2 {
		t.Errorf("%d files, want 2", files)
	}
}

func (f *fixture) rewrite(name string, edit func([]byte) []byte) {
	contents, err := f.dir.readAll(name)
	f.must(err)
	out, err := f.dir.fs.Create(name, writeCategory)
	f.must(err)
	_, err = out.Write(edit(contents))
	f.must(errors.Join(err, out.Close()))
}

func flipABit(b []byte) []byte {
	b[len(b)/2] ^= 1
	return b
}

func dropSecondFrame(b []byte) []byte {
	_, second, _ := cutFrame(b)
	_, third, _ := cutFrame(second)
	return slices.Concat(b[:len(b)-len(second)], third)
}

func TestHF1_DamageIsAGapUntilItIsFetched(t *testing.T) {
	all := Span{ring, 0, 1000}
	peer := newFixture(t, vfs.NewMem())
	peer.fill(all, "k")
	for name, edit := range map[string]func([]byte) []byte{
		"flipped bit":   flipABit,
		"missing frame": dropSecondFrame,
		"truncated":     func(b []byte) []byte { return b[:len(b)-1] },
		"empty":         func([]byte) []byte { return nil },
		"zeroed":        func(b []byte) []byte { return make([]byte, len(b)) },
	} {
		for _, when := range []string{"running", "stopped"} {
			t.Run(name+" while "+when, func(t *testing.T) {
				f := newFixture(t, vfs.NewMem())
				f.fill(all, "k")
				f.Sync()
				f.rewrite(f.dir.name(1, logSuffix), edit)
				if when == "stopped" {
					f.restart(f.dir.fs)
				}
				if err := f.readAll(Query{Span: all}); kverr.KindOf(err) != kverr.Compacted {
					t.Fatalf("reading a damaged file: %v", err)
				}
				f.must(f.fetchFrom(peer, ring, all.UpTo))
				f.restart(f.dir.fs)
				f.wantHistory(all)
			})
		}
	}
}

func TestADamagedIndexIsRebuilt(t *testing.T) {
	f := newFixture(t, vfs.NewMem())
	f.fill(Span{ring, 0, 1000}, "k")
	f.Close()
	f.rewrite(f.dir.name(1, indexSuffix), flipABit)
	f.restart(f.dir.fs)
	f.wantHistory(Span{ring, 0, 1000})
}

func TestADamagedTransferLeavesNothing(t *testing.T) {
	f, peer, span := newFixture(t, vfs.NewMem()), newFixture(t, vfs.NewMem()), Span{ring, 0, 10}
	peer.fill(span, "k")
	frames, _, err := peer.Export(t.Context(), span)
	f.must(err)
	err = f.Import(t.Context(), span, func(uint64) ([]byte, error) { return flipABit(frames), nil })
	if !errors.Is(err, errDamaged) || f.bytesOnDisk() > 0 {
		t.Errorf("import: %v, and %d bytes remain", err, f.bytesOnDisk())
	}
}

// onWrite returns a disk that calls a function before each write.
func onWrite(call func() error) vfs.FS {
	return errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWrite {
			return call()
		}
		return nil
	}))
}

func TestHF1_AFailedWriteIsAGap(t *testing.T) {
	var full atomic.Bool
	f := newFixture(t, onWrite(func() error {
		if full.Load() {
			return syscall.ENOSPC
		}
		return nil
	}))
	for i := range uint64(3) {
		full.Store(i == 1)
		f.fill(Span{ring, i * 200, (i + 1) * 200}, "k")
		f.Sync()
	}
	f.wantHistory(Span{ring, 0, 200})
	f.wantHistory(Span{ring, 400, 600})
	if stats := f.Stats(); stats.Failures == 0 || stats.Bytes != f.bytesOnDisk() {
		t.Errorf("%+v, with %d bytes on disk", stats, f.bytesOnDisk())
	}
}

func TestASlowDiskBoundsTheQueueAndLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const entryBytes, count = 1 << 20, 100
		resume := make(chan struct{})
		f := newFixture(t, onWrite(func() error { <-resume; return nil }))
		f.appended = puts(Span{ring, 0, count}, "k", 1)
		var queued atomic.Int64
		go func() {
			data := make([]byte, entryBytes)
			for i := range uint64(count) {
				f.Append(Span{ring, i, i + 1}, []changes.Entry{changes.NewEntry(f.appended[i:i+1], data)})
				queued.Add(entryBytes)
			}
		}()
		synctest.Wait()
		if queued.Load() != maxQueueBytes {
			t.Errorf("%d bytes were queued, want %d", queued.Load(), maxQueueBytes)
		}
		close(resume)
		synctest.Wait()
		f.wantHistory(Span{ring, 0, count})
	})
}
