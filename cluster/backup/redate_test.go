package backup_test

import (
	"archive/zip"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/testing/testtier"
)

const day = 24 * time.Hour

// misdate rewrites the location as release 0.5.0 leaves it if its clock was off between two times. That
// release never lowers the time in a segment or in its name. stored gives the store's times.
func (w *world) misdate(during backup.Interval, by time.Duration, stored func(right, wrong time.Time) time.Time) {
	c, err := backup.OpenCatalog(w.Context(), w.store)
	w.must(err)
	shown := func(t time.Time) time.Time {
		if t.After(during.From) && t.Before(during.To) {
			return t.Add(by)
		}
		return t
	}
	touch := func(name string, right time.Time) {
		w.store.each(name, func(o *storedObject) { o.Modified = stored(right, shown(right)) })
	}
	for _, l := range c.Manifests {
		w.store.each(l.Name, w.store.lose)
		l.Value.Time = shown(l.Value.Time)
		w.must(l.Value.Write(w.Context(), w.store))
		touch(locations.ManifestPrefix+l.Value.ID, l.Modified)
	}
	last := &backup.Segment{}
	for _, l := range c.Segments {
		w.store.each(l.Name, w.store.lose)
		s := l.Value
		s.Written = time.Time{}
		s.Previous, s.Until, s.Last = last.ID, backup.MaxTime(last.Until, shown(s.Until)), nil
		w.must(s.Write(w.Context(), w.store, backup.MaxTime(backup.WrittenAt(last.ID).Add(time.Microsecond), shown(backup.WrittenAt(s.ID)))))
		touch(locations.SegmentPrefix+s.ID, l.Modified)
		last = s
	}
}

// eachWrongClock runs a test for several errors, and for each source of the objects' times.
func eachWrongClock(t *testing.T, test func(w *world, misdate func(backup.Interval))) {
	for name, stored := range map[string]func(right, wrong time.Time) time.Time{
		"bucket":     func(right, _ time.Time) time.Time { return right },
		"local disk": func(_, wrong time.Time) time.Time { return wrong },
		"copy":       func(_, _ time.Time) time.Time { return time.Now() },
	} {
		for seed, by := range []time.Duration{backup.Year, -backup.Year, day, -day, 5 * time.Minute, 30 * time.Second, -30 * time.Second} {
			t.Run(fmt.Sprint(name, " ", by), func(t *testing.T) {
				inWorld(t, uint64(seed), func(w *world) { test(w, func(during backup.Interval) { w.misdate(during, by, stored) }) })
			})
		}
	}
}

func (w *world) restoresEachChangeSince(began time.Time) {
	w.Helper()
	for _, ch := range w.cluster.log {
		if at := backup.VersionTime(ch.Version); at.After(began) {
			w.restores(at.Add(-time.Microsecond), nil)
			w.restores(at, nil)
		}
	}
}

func TestBS9_AMisdatedRecordingRestoresExactly(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	eachWrongClock(t, func(w *world, misdate func(backup.Interval)) {
		w.follow(writing.Options{})
		w.record()
		wrong := backup.Interval{From: time.Now()}
		w.create(writing.Options{})
		w.write(3)
		w.must(w.stop()) // writes a segment just before the next changes
		w.follow(writing.Options{})
		wrong.To = time.Now()
		w.write(20)
		w.pass(worldEvery)
		w.create(writing.Options{})
		w.record()
		w.must(w.stop())
		misdate(wrong)

		wantNoFuture := func() {
			w.Helper()
			if _, err := w.find(time.Now().Add(time.Minute)); !errors.As(err, new(*backup.GapError)) {
				w.Errorf("a restore of the future returned %v", err)
			}
		}
		wantNoFuture()
		w.restores(backup.Latest, nil)
		w.follow(writing.Options{})
		w.record()
		w.must(w.stop())
		wantNoFuture()
		w.wantGaps()
		w.restoresEachChangeSince(wrong.From)
		w.prune(backup.Keep{Within: day})
		w.restoresEachChangeSince(wrong.From)
	})
}

func TestBS9_ALaterBackupEndsAMisdatedRecording(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(writing.Options{})
		wrong := backup.Interval{From: time.Now()}
		w.write(2)
		w.must(w.stop())
		w.write(1)
		wrong.To = time.Now()
		w.create(writing.Options{})
		w.misdate(wrong, day, func(_, wrong time.Time) time.Time { return wrong })
		if _, err := w.find(wrong.To); !errors.As(err, new(*backup.GapError)) {
			w.Errorf("a restore of a time that was not recorded returned %v", err)
		}
	})
}

func TestBS9_MisdatedBackupsAreOrderedByPosition(t *testing.T) {
	for wrongOne := range 2 {
		eachWrongClock(t, func(w *world, misdate func(backup.Interval)) {
			var times [2]time.Time
			for i := range times {
				w.write(1)
				times[i] = w.create(scheduled).Time
			}
			misdate(backup.Interval{times[wrongOne].Add(-time.Second), times[wrongOne].Add(time.Second)})
			wantNewest := func() {
				w.Helper()
				m, err := backup.Find(w.Context(), w.store, "")
				w.must(err)
				w.yields(&backup.Past{Manifest: m}, backup.Latest, nil)
				w.restores(backup.Latest, nil)
			}
			wantNewest()
			if plan, err := backup.Prune(w.Context(), w.store, backup.Keep{Last: 1}, true); err != nil || len(plan.Backups) != 1 || plan.Backups[0].ID != w.list()[0].ID {
				w.Errorf("got the plan %+v, %v", plan, err)
			}
			w.pass(2 * backup.Year)
			w.must(backup.StampTime(w.Context(), w.store))
			if removed, err := w.expire(); removed != 1 || err != nil {
				w.Errorf("%d backups have expired: %v", removed, err)
			}
			wantNewest()
		})
	}
}

func TestBS9_ABackupFromTheFutureHidesNoKeyChange(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		_, err := writing.Create(w.Context(), fastClock{w.cluster, day}, w.store, writing.Options{})
		w.must(err)
		w.pass(0)
		key := w.newKey()
		w.create(writing.Options{ToKey: key})
		if next := w.create(writing.Options{}); next.ToKey != key {
			w.Errorf("the next backup is encrypted for %q", next.ToKey)
		}
	})
}

func TestBS9_PruneKeepsBackupsThatNothingOrders(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		first, second := w.create(writing.Options{}), w.create(writing.Options{})
		w.misdate(backup.Interval{To: first.Time.Add(time.Second)}, day, func(_, wrong time.Time) time.Time { return wrong })
		w.prune(backup.Keep{Last: 1})
		_, err := backup.Load(w.Context(), w.store, second.ID)
		w.must(err)
	})
}

func TestBS9_AClockThatIsAheadPrunesNothing(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		first, second := w.create(writing.Options{}), w.create(writing.Options{})
		w.write(3)
		third := w.createWhile(writing.Options{}, func() {
			_, err := backup.PruneAt(w.Context(), w.store, backup.Keep{Within: time.Hour}, false, time.Now().Add(backup.Year))
			w.must(err)
		})
		w.wantIntact(first, second, third)
	})
}

// Release 0.5.0 wrote these locations by a continuous schedule on three nodes. The runner's clock was wrong
// during the first half of the writes in writes.json, and a backup followed the last one.
func TestBS9_MisdatedLocationsOfAReleaseAreUsable(t *testing.T) {
	for _, name := range []string{"day-ahead", "day-behind", "30s-ahead", "30s-behind"} {
		for _, copiedAfter := range []time.Duration{0, backup.Year} {
			t.Run(fmt.Sprint(name, " ", copiedAfter), func(t *testing.T) {
				inWorld(t, 1, func(w *world) {
					w.unzip(name+"/", copiedAfter)
					var writes []struct {
						Key, Value string
						Version    uint64
					}
					w.must(json.Unmarshal(w.store.all["writes.json"].data, &writes))
					newest, err := backup.Find(w.Context(), w.store, "")
					w.must(err)
					want, at := newMemory(1), time.Time{}
					for _, write := range writes {
						at = backup.VersionTime(write.Version)
						w.must(want.Put(w.Context(), write.Key, []byte(write.Value), restores.Expiry{}))
						past, err := backup.FindPast(w.Context(), w.store, newest, at)
						w.must(err)
						got := newMemory(1)
						_, err = restores.Restore(w.Context(), past, w.store, nil, got, restores.RestoreOptions{})
						w.must(err)
						same(w.T, got, want)
					}
					if _, err := backup.FindPast(w.Context(), w.store, newest, at.Add(10*time.Second)); !errors.As(err, new(*backup.GapError)) {
						w.Errorf("a restore of the future returned %v", err)
					}
					_, err = backup.PruneAt(w.Context(), w.store, backup.Keep{Last: 1}, false, at.Add(time.Minute))
					w.must(err)
					w.wantIntact(newest)
					same(w.T, restore(w.T, w.store), want)
				})
			})
		}
	}
}

func (w *world) unzip(dir string, copiedAfter time.Duration) {
	archive, err := zip.OpenReader("testdata/misdated.zip")
	w.must(err)
	defer archive.Close()
	for _, f := range archive.File {
		if name, found := strings.CutPrefix(f.Name, dir); found {
			data, err := fs.ReadFile(archive, f.Name)
			w.must(err)
			w.store.all[name] = &storedObject{locations.Object{Name: name, Bytes: int64(len(data)), Modified: f.Modified.Add(copiedAfter)}, data}
		}
	}
}
