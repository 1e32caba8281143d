package history

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/shardmap"
)

// Trim deletes now what the next tick would.
func (s *Store) Trim(ctx context.Context) error {
	return s.do(ctx, func(r *recorder) error {
		limits := r.limits()
		r.evict(limits)
		r.expire(limits)
		return r.deleteRemoved()
	})
}

func TestTheOldestFilesYieldToTheSizeLimit(t *testing.T) {
	const limit, last = 1 << 20, 5000
	f := newFixture(t, vfs.NewMem())
	f.limit.Store(limit)
	f.fill(Span{ring, 0, last}, "k")
	f.Sync()
	floor := f.Floor(ring, last)
	if bytes := f.bytesOnDisk(); bytes > limit || bytes != f.Stats().Bytes || last-floor < 750 {
		t.Errorf("%d bytes hold the last %d changes: %+v", bytes, last-floor, f.Stats())
	}
	f.wantHistory(Span{ring, floor, last})

	f.limit.Store(0)
	f.must(f.Trim(t.Context()))
	f.fill(Span{ring, last, last + 100}, "k")
	f.Sync()
	if bytes := f.bytesOnDisk(); bytes > 0 {
		t.Errorf("%d bytes remain without any room", bytes)
	}
}

func TestAChangeIsKeptForItsTimeAndLittleLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const step = uint64(10 * time.Minute / time.Microsecond)
		f := newFixture(t, vfs.NewMem())
		for now := step; now < 200*step; now += step {
			f.now.Store(now)
			f.add(Span{ring, now - step, now}, puts(Span{ring, now - 1, now}, "k", 1))
			time.Sleep(maxExpireEvery)
			synctest.Wait()
			floor := f.Floor(ring, now)
			if reach := time.Duration(now-floor) * time.Microsecond; floor > 0 && reach < keep || reach > keep+keep/24 {
				t.Fatalf("the history reaches back %s", reach)
			}
			if gaps := f.Gaps(ring, now); len(gaps) > 0 {
				t.Fatalf("expired changes would be fetched: %v", gaps)
			}
		}
	})
}

func TestALargeHistoryIsDeletedInSteps(t *testing.T) {
	const files = 10
	for name, lower := range map[string]func(*fixture){
		"size": func(f *fixture) { f.limit.Store(1) },
		"age":  func(f *fixture) { f.now.Store(uint64(2 * keep.Microseconds())) },
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t, vfs.NewMem())
			f.limit.Store(files * maxDeleteBytes)
			for i := range uint64(files) {
				f.files.put(&file{index{Span: Span{ring, i, i + 1}}, i + 1, maxDeleteBytes})
			}
			lower(f)
			for want := files - 1; want >= files/2; want-- {
				time.Sleep(limitsEvery)
				synctest.Wait()
				if got := f.Stats().Files; got != want {
					t.Fatalf("limited by %s: %d files remain, want %d", name, got, want)
				}
			}
			f.must(f.Drop(t.Context(), func(shardmap.Arc) bool { return true }))
			if got := f.Stats().Files; got > 0 {
				t.Errorf("%d files remain after Drop", got)
			}
		})
	}
}

func TestFetchingEndsAtTheSizeLimit(t *testing.T) {
	const last = 3000
	peer, f := newFixture(t, vfs.NewMem()), newFixture(t, vfs.NewMem())
	peer.limit.Store(4 << 20)
	peer.fill(Span{ring, 0, last}, "k")
	peer.Sync()
	for _, limit := range []int64{4 << 10, 1 << 20, 4 << 20} {
		f.limit.Store(limit)
		f.must(f.Trim(t.Context()))
		if err := f.fetchFrom(peer, ring, last); !errors.Is(err, ErrNoRoom) {
			f.must(err)
		}
		if gaps := f.Gaps(ring, last); len(gaps) > 0 || f.bytesOnDisk() > limit {
			t.Errorf("with a limit of %d: %d bytes, and it still wants %v", limit, f.bytesOnDisk(), gaps)
		}
	}
	f.wantHistory(Span{ring, 0, last})
}

func TestDroppedFilesStayDeletedAfterAPowerCut(t *testing.T) {
	fs := vfs.NewCrashableMem()
	f := newFixture(t, fs)
	f.fill(Span{left, 0, 10}, "k")
	f.fill(Span{right, 0, 10}, "k")
	f.Sync()
	f.must(f.Drop(t.Context(), func(slots shardmap.Arc) bool { return slots == right }))
	f.restart(fs.CrashClone(vfs.CrashCloneCfg{}))
	f.wantHistory(Span{left, 0, 10})
	f.wantHistory(Span{right, 10, 10})
}
