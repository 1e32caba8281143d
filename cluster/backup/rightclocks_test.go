package backup_test

import (
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/writing"
)

// These tests check that the corrections for wrong clocks and lost writes leave right times alone.

// wantTimes checks that the newest backups are listed in this order, and with their own times.
func (w *world) wantTimes(backups ...*backup.Manifest) {
	w.Helper()
	all := w.list()
	for i, e := range all[len(all)-len(backups):] {
		if want := backups[i]; e.ID != want.ID || !e.Manifest.Time.Equal(want.Time) {
			w.Errorf("got backup %s as of %s, want %s", e.ID, e.Manifest.Time, want.ID)
		}
	}
}

// merge gives all slots the higher version of the two shards, without a write.
func (w *world) merge() {
	j := w.cluster
	j.mu.Lock()
	defer j.mu.Unlock()
	version := slices.Max(j.versions[:])
	j.versions = [2]uint64{version, version}
}

// image returns a function that takes the cluster back to its current state.
func (w *world) image() (rollBack func()) {
	j := w.cluster
	log, versions := slices.Clone(j.log), j.versions
	return func() { j.log, j.versions = log, versions }
}

func TestBS9_AMergeIsNoWrite(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(writing.Options{})
		w.record()
		w.pass(7 * day)
		recorded := time.Now()
		w.pass(0)
		w.must(w.stop())
		first, second := w.create(writing.Options{}), w.create(writing.Options{})
		w.merge()
		w.wantTimes(first, second, w.create(writing.Options{}))
		w.prune(backup.Keep{Within: day})
		w.restores(recorded, nil)
	})
}

func TestBS9_VersionsThatAreAheadDateNoBackup(t *testing.T) {
	daily := func(w *world) (made []*backup.Manifest) {
		for range 4 {
			w.write(1)
			made = append(made, w.create(writing.Options{}))
			w.pass(day)
		}
		return made
	}
	t.Run("in a copy", func(t *testing.T) {
		inWorld(t, 1, func(w *world) {
			w.cluster.lead = 2 * day
			made := daily(w)
			w.store.each("", func(o *storedObject) { o.Modified = time.Now() })
			w.wantTimes(made...)
		})
	})
	t.Run("after a backup by the clock that moved them", func(t *testing.T) {
		inWorld(t, 1, func(w *world) {
			w.cluster.lead = 2 * day
			w.write(1)
			_, err := writing.Create(w.Context(), fastClock{w.cluster, w.cluster.lead}, w.store, writing.Options{})
			w.must(err)
			w.wantTimes(daily(w)...)
		})
	})
}

func TestBS10_ABackupAfterARollbackIsTheNewest(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		rollBack := w.image()
		w.write(3)
		lost := w.create(writing.Options{})
		rollBack()
		current := w.create(writing.Options{})
		w.wantTimes(lost, current)
		w.prune(backup.Keep{Last: 1})
		w.wantIntact(current)
		w.restores(backup.Latest, nil)
	})
}

func TestBS10_ARecordingJoinsTheTimelineOfABackup(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(writing.Options{})
		w.create(writing.Options{Timeline: 1})
		w.record()
		last, err := backup.FindLastSegment(w.Context(), w.store, "c")
		if w.must(err); last.Timeline != 1 {
			w.Errorf("the recording is in timeline %d", last.Timeline)
		}
		w.restores(backup.Latest, nil)
	})
}

func TestBS10_BackupsOfAReleaseStayInTheTimelineOfTheRecording(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.create(writing.Options{Timeline: 1})
		w.follow(writing.Options{})
		w.record()
		w.must(w.stop())
		w.pass(0)
		released := w.create(writing.Options{})
		w.store.each(locations.ManifestPrefix+released.ID, w.store.lose)
		released.Timeline = 0
		w.must(released.Write(w.Context(), w.store))
		w.follow(writing.Options{})
		w.record()
		w.must(w.stop())
		w.prune(backup.Keep{Last: 1})
		w.restoresEachChangeSince(released.Time)
	})
}

func TestBS9_LaterChangesPreventNoRestore(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(writing.Options{})
		w.write(2)
		at := time.Now()
		w.pass(worldEvery)
		w.write(1)
		w.must(w.stop())
		later, err := backup.FindLastSegment(w.Context(), w.store, "c")
		w.must(err)
		w.store.each(later.Packs[0].Name(), corrupt)
		w.restores(at, nil)
	})
}

func TestBS9_TheBackupsOfAReplacedClusterExpire(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		first, last := w.create(writing.Options{}), w.create(writing.Options{})
		w.pass(2 * day)
		w.cluster.cut.id = "successor"
		current := w.create(writing.Options{})
		if gone := w.prune(backup.Keep{Within: day}).Backups; len(gone) != 1 || gone[0].ID != first.ID {
			w.Errorf("pruned %v, want %s", gone, first.ID)
		}
		w.wantIntact(last, current)
	})
}

// In earlier releases, one slow clock could hold shard time back.
func TestBS9_VersionsThatAreBehindExpireNoBackup(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.pass(backup.Year)
		w.cluster.lead = -backup.Year
		var made []*backup.Manifest
		for range 4 {
			w.write(1)
			made = append(made, w.create(scheduled))
		}
		if removed, err := w.expire(); removed != 0 || err != nil {
			w.Errorf("%d backups have expired: %v", removed, err)
		}
		w.prune(backup.Keep{Within: day})
		w.wantIntact(made...)
	})
}

func TestBS9_VersionsThatAreBehindMergeNoCalendarDays(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		var made []*backup.Manifest
		for range 5 {
			w.pass(day)
			w.cluster.lead -= day
			w.write(1)
			made = append(made, w.create(writing.Options{}))
		}
		if gone := w.prune(backup.Keep{Days: 4}).Backups; len(gone) != 1 {
			w.Errorf("pruned %d backups, want 1", len(gone))
		}
		w.wantIntact(made[1:]...)
	})
}

// The recording notices a second rollback, but its backup is not completed.
func TestBS10_ABackupJoinsTheTimelineOfTheRecording(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(writing.Options{})
		w.record()
		completed := make(map[string]bool)
		for range 2 {
			rollBack := w.image()
			w.write(20)
			w.must(w.stop())
			rollBack()
			w.store.each(locations.ManifestPrefix, func(o *storedObject) { completed[o.Name] = true })
			w.follow(writing.Options{})
			w.pass(0)
		}
		w.must(w.stop())
		w.store.each(locations.ManifestPrefix, func(o *storedObject) {
			if !completed[o.Name] {
				w.store.lose(o)
			}
		})
		w.write(1)
		w.create(writing.Options{})
		w.restores(backup.Latest, nil)
	})
}
