package backup

import (
	"slices"
	"testing"
	"time"
)

// These tests check that the corrections for wrong clocks and lost writes leave right times alone.

// wantTimes checks that the newest backups are listed in this order, and with their own times.
func (w *world) wantTimes(backups ...*Manifest) {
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
		w.follow(Options{})
		w.record()
		w.pass(7 * day)
		recorded := time.Now()
		w.pass(0)
		w.must(w.stop())
		first, second := w.create(Options{}), w.create(Options{})
		w.merge()
		w.wantTimes(first, second, w.create(Options{}))
		w.prune(Keep{Within: day})
		w.restores(recorded, nil)
	})
}

func TestBS9_VersionsThatAreAheadDateNoBackup(t *testing.T) {
	daily := func(w *world) (made []*Manifest) {
		for range 4 {
			w.write(1)
			made = append(made, w.create(Options{}))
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
			_, err := Create(w.Context(), fastClock{w.cluster, w.cluster.lead}, w.store, Options{})
			w.must(err)
			w.wantTimes(daily(w)...)
		})
	})
}

func TestBS10_ABackupAfterARollbackIsTheNewest(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		rollBack := w.image()
		w.write(3)
		lost := w.create(Options{})
		rollBack()
		current := w.create(Options{})
		w.wantTimes(lost, current)
		w.prune(Keep{Last: 1})
		w.wantIntact(current)
		w.restores(Latest, nil)
	})
}

func TestBS10_ARecordingJoinsTheTimelineOfABackup(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(Options{})
		w.create(Options{timeline: 1})
		w.record()
		last, err := findLastSegment(w.Context(), w.store, "c")
		if w.must(err); last.Timeline != 1 {
			w.Errorf("the recording is in timeline %d", last.Timeline)
		}
		w.restores(Latest, nil)
	})
}

func TestBS10_BackupsOfAReleaseStayInTheTimelineOfTheRecording(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.create(Options{timeline: 1})
		w.follow(Options{})
		w.record()
		w.must(w.stop())
		w.pass(0)
		released := w.create(Options{})
		w.store.each(manifestPrefix+released.ID, w.store.lose)
		released.Timeline = 0
		w.must(released.write(w.Context(), w.store))
		w.follow(Options{})
		w.record()
		w.must(w.stop())
		w.prune(Keep{Last: 1})
		w.restoresEachChangeSince(released.Time)
	})
}

func TestBS9_LaterChangesPreventNoRestore(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(Options{})
		w.write(2)
		at := time.Now()
		w.pass(worldEvery)
		w.write(1)
		w.must(w.stop())
		later, err := findLastSegment(w.Context(), w.store, "c")
		w.must(err)
		w.store.each(later.Packs[0].name(), corrupt)
		w.restores(at, nil)
	})
}

func TestBS9_TheBackupsOfAReplacedClusterExpire(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		first, last := w.create(Options{}), w.create(Options{})
		w.pass(2 * day)
		w.cluster.cut.id = "successor"
		current := w.create(Options{})
		if gone := w.prune(Keep{Within: day}).Backups; len(gone) != 1 || gone[0].ID != first.ID {
			w.Errorf("pruned %v, want %s", gone, first.ID)
		}
		w.wantIntact(last, current)
	})
}

// In earlier releases, one slow clock could hold shard time back.
func TestBS9_VersionsThatAreBehindExpireNoBackup(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.pass(year)
		w.cluster.lead = -year
		var made []*Manifest
		for range 4 {
			w.write(1)
			made = append(made, w.create(scheduled))
		}
		if removed, err := w.expire(); removed != 0 || err != nil {
			w.Errorf("%d backups have expired: %v", removed, err)
		}
		w.prune(Keep{Within: day})
		w.wantIntact(made...)
	})
}

func TestBS9_VersionsThatAreBehindMergeNoCalendarDays(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		var made []*Manifest
		for range 5 {
			w.pass(day)
			w.cluster.lead -= day
			w.write(1)
			made = append(made, w.create(Options{}))
		}
		if gone := w.prune(Keep{Days: 4}).Backups; len(gone) != 1 {
			w.Errorf("pruned %d backups, want 1", len(gone))
		}
		w.wantIntact(made[1:]...)
	})
}

// The recording notices a second rollback, but its backup is not completed.
func TestBS10_ABackupJoinsTheTimelineOfTheRecording(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(Options{})
		w.record()
		completed := make(map[string]bool)
		for range 2 {
			rollBack := w.image()
			w.write(20)
			w.must(w.stop())
			rollBack()
			w.store.each(manifestPrefix, func(o *storedObject) { completed[o.Name] = true })
			w.follow(Options{})
			w.pass(0)
		}
		w.must(w.stop())
		w.store.each(manifestPrefix, func(o *storedObject) {
			if !completed[o.Name] {
				w.store.lose(o)
			}
		})
		w.write(1)
		w.create(Options{})
		w.restores(Latest, nil)
	})
}
