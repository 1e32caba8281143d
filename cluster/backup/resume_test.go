package backup_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/recording"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/shardmap"
)

func (w *world) wantGaps(want ...backup.Interval) {
	w.Helper()
	var got []backup.Interval
	for _, e := range w.list() {
		if !e.Gap.From.IsZero() {
			got = append(got, e.Gap)
		}
	}
	if !slices.Equal(got, want) {
		w.Errorf("got the gaps %v, want %v", got, want)
	}
}

// shardByShard is a feed that delivers all of the first shard's backlog before any of the second's. It
// pauses after each change, so that each gets its own segment.
type shardByShard struct {
	*journal
	t *testing.T
}

func (s shardByShard) Changes(_ context.Context, after client.Token) iter.Seq2[client.Changes, error] {
	return func(yield func(client.Changes, error) bool) {
		at := [2]uint64{backup.PositionOf(after).At(0), backup.PositionOf(after).At(shardmap.Slots - 1)}
		for shard := range at {
			for _, ch := range s.log[1:] {
				if int(shardmap.SlotOf([]byte(ch.Events[0].Key)))/(shardmap.Slots/2) != shard || ch.Version <= at[shard] {
					continue
				}
				at[shard] = ch.Version
				ch.Token = token(s.t, at)
				if !yield(ch, nil) {
					return
				}
				time.Sleep(time.Minute)
			}
		}
	}
}

func TestBS8_ShardsCatchUpAtDifferentSpeeds(t *testing.T) {
	for seed := range uint64(3) {
		inWorld(t, seed, func(w *world) {
			w.follow(writing.Options{})
			w.must(w.stop())
			w.pass(24 * time.Hour)
			var during []*backup.Manifest
			for range 2 {
				w.write(10)
				w.transact()
				during = append(during, w.create(writing.Options{}))
			}
			w.write(5)

			ctx, cancel := context.WithCancel(w.Context())
			done := make(chan error, 1)
			o := recording.FollowOptions{ClusterID: "c", Every: 25 * time.Second, Now: time.Now}
			go func() { done <- recording.FollowFeed(ctx, w.cluster, shardByShard{w.cluster, w.T}, w.store, o) }()
			w.stop = func() error { cancel(); return <-done }
			began, steps := time.Now(), make(map[time.Time]bool)
			var spread, widest time.Duration
			for range w.cluster.log {
				w.pass(0)
				w.wantGaps()
				latest, err := w.find(backup.Latest)
				w.must(err)
				spread = latest.Spread()
				widest = max(widest, spread)
				if until := w.list()[0].Until; until.Before(began) {
					w.restores(until, nil)
					steps[until] = true
				}
			}
			if widest < time.Minute || spread != 0 {
				w.Errorf("the shards were up to %s apart, and %s at the end", widest, spread)
			}
			if len(steps) < 5 || len(w.list()) != 3 {
				w.Errorf("the restorable time advanced in %d steps, with %d backups", len(steps), len(w.list()))
			}

			if gone := w.prune(backup.Keep{Days: 2}).Backups; len(gone) != 1 || gone[0].ID != during[0].ID {
				w.Fatalf("pruned %v", gone)
			}
			w.restores(during[0].Time, nil)
			w.restores(backup.Latest, nil)
		})
	}
}

func TestBS7_APositionOutlastsExpiryAndOtherClusters(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(scheduled)
		w.record()
		w.must(w.stop())
		w.createOld(scheduled)
		w.write(2)
		missed := time.Now()
		w.create(scheduled)
		for range locations.ObjectsAtOnce + 1 {
			w.write(1)
			w.must((&backup.Segment{Format: backup.SegmentFormat, ClusterID: "other"}).Write(w.Context(), w.store, time.Now()))
		}
		if removed, err := backup.Expire(w.Context(), w.store, "c", retained, time.Now(), true); removed != 1 || err != nil {
			w.Fatalf("removed %d backups: %v", removed, err)
		}
		w.follow(scheduled)
		w.restores(missed, nil)
		w.wantGaps()
	})
}

func TestOnlySkippedTimesAreGaps(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.create(writing.Options{})
		w.write(2)
		w.follow(writing.Options{})
		w.record()
		w.must(w.stop())
		w.write(2)
		within := w.create(writing.Options{})
		w.write(2)
		w.wantGaps()

		w.cluster.forgotten = len(w.cluster.log) - 1
		w.follow(writing.Options{})
		w.must(w.stop())
		all := w.list()
		first := backup.Interval{all[1].Until, within.Time}
		w.wantGaps(first, backup.Interval{within.Time, all[3].Manifest.Time})
		w.store.each(locations.ManifestPrefix+all[3].ID, w.store.lose)
		w.wantGaps(first, backup.Interval{From: within.Time})
	})
}

func TestFollowOutlastsAMissingDirectory(t *testing.T) {
	for _, leavesMountPoint := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l, dir, away := newLive(t), t.TempDir(), filepath.Join(t.TempDir(), "away")
			end := l.follow(locations.Dir(dir), recording.FollowOptions{})
			l.write(200)
			synctest.Wait()
			l.must(os.Rename(dir, away))
			if leavesMountPoint {
				l.must(os.Mkdir(dir, 0o700))
			} else if err := locations.Dir(dir).Put(t.Context(), locations.PackPrefix+"late", nil); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("a write to the missing directory returned %v", err)
			}
			l.write(200)
			during := time.Now()
			l.write(200)
			synctest.Wait()
			if leavesMountPoint {
				l.must(os.RemoveAll(dir))
			}
			l.must(os.Rename(away, dir))
			l.write(200)
			l.must(end())
			l.must(l.past(locations.Dir(dir), nil, during))
			l.must(l.past(locations.Dir(dir), nil, backup.Latest))
		})
	}
}

func TestP9_RetriesAddNoChangesToMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, store := newLive(t), newObjects()
		var down atomic.Bool
		end := l.follow(watchedPuts{store, func(name string, data []byte) error {
			if down.Load() {
				return errBroken
			}
			return store.Put(t.Context(), name, data)
		}}, recording.FollowOptions{})
		time.Sleep(time.Second)
		down.Store(true)
		const writes, size = 13, 512 << 10 // more than a segment, and less than it and the history
		for i := range writes {
			_, err := l.Put(t.Context(), fmt.Sprint("k", i), make([]byte, size))
			l.must(err)
			time.Sleep(recording.TryAgain)
		}
		down.Store(false)
		l.must(end())
		segments, err := segmentsIn(t, store)
		l.must(err)
		var recorded int64
		for _, p := range backup.PacksOf(segments) {
			recorded += p.Records
			if p.Data > backup.SegmentBytes+size {
				t.Errorf("%d bytes were in memory", p.Data)
			}
		}
		if recorded != writes {
			t.Errorf("%d of %d writes were recorded", recorded, writes)
		}
	})
}

func TestBS10_ABackupAfterARollbackGetsNoLostChanges(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(writing.Options{})
		w.record()
		rollBack := w.image()
		w.write(20)
		lost := time.Now()
		w.pass(0)
		w.must(w.stop())
		was := w.cluster.state(lost)
		rollBack()
		w.write(1)
		w.create(writing.Options{})
		w.restores(backup.Latest, nil)
		w.follow(writing.Options{})
		w.record()
		w.restores(backup.Latest, nil)

		p, err := w.find(lost)
		w.must(err)
		got := newMemory(1)
		_, err = restores.Restore(w.Context(), p, w.store, nil, got, restores.RestoreOptions{})
		w.must(err)
		same(w.T, got, &memory{records: was})
	})
}

// afterCut is a cluster that calls a function after each cut.
type afterCut struct {
	writing.Cluster
	then func()
}

func (c afterCut) Cut(ctx context.Context) (*adminv1.CreateCutResponse, error) {
	defer c.then()
	return c.Cluster.Cut(ctx)
}

func TestBS10_ChangesAfterTheCutStartNoTimeline(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(writing.Options{})
		w.record()
		made, err := writing.Create(w.Context(), afterCut{w.cluster, w.record}, w.store, writing.Options{})
		if w.must(err); made.Timeline != 0 {
			w.Errorf("the backup is in timeline %d", made.Timeline)
		}
	})
}

// slowToRefuse is a feed that can no longer confirm a change, and takes a while to refuse a position.
type slowToRefuse struct{ *journal }

func (slowToRefuse) Confirm(context.Context, string, backup.ChangeID) error { return nil }

func (s slowToRefuse) Changes(ctx context.Context, after client.Token) iter.Seq2[client.Changes, error] {
	return func(yield func(client.Changes, error) bool) {
		time.Sleep(time.Second)
		s.journal.Changes(ctx, after)(yield)
	}
}

func TestBS10_ALostPositionCoversNoLaterTime(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(writing.Options{})
		rollBack := w.image()
		w.write(3)
		w.must(w.stop())
		rollBack()
		at := time.Now()
		w.pass(0)
		ctx, cancel := context.WithTimeout(w.Context(), time.Minute)
		defer cancel()
		w.must(recording.FollowFeed(ctx, w.cluster, slowToRefuse{w.cluster}, w.store, recording.FollowOptions{ClusterID: "c", Every: worldEvery, Now: time.Now}))
		if _, err := w.find(at); !errors.As(err, new(*backup.GapError)) {
			w.Errorf("a restore of a time after the rollback returned %v", err)
		}
		w.restores(backup.Latest, nil)
	})
}
