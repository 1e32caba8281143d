package backup

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestPruneKeepsTheLastRestorableBackup(t *testing.T) {
	for i := range 4 {
		inWorld(t, 1, func(w *world) {
			intact := w.create(Options{})
			w.write(1)
			damaged := w.create(Options{})
			w.store.each(except(damaged.packs(), intact.packs())[0].name(), []func(*storedObject){w.store.lose, archive, truncate, corrupt}[i])
			w.pass(orphanAge)
			if done := w.prune(Keep{Days: 7}); len(done.Backups) != 0 || len(done.Unrestorable) != 1 {
				w.Errorf("damage %d: %+v", i, done)
			}
			w.restores(intact.Time, nil)
			if _, err := w.find(Latest); i < 3 && !isDamage(err) {
				w.Errorf("damage %d: the older backup passes for the latest state: %v", i, err)
			}
		})
	}
}

func TestPruneKeepsChangesThatLeadPastDamagedBackups(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		intact := w.create(Options{})
		w.follow(Options{})
		for range 2 {
			w.record()
			w.record()
			w.store.each(except(w.create(Options{}).packs(), intact.packs())[0].name(), w.store.lose)
		}
		w.must(w.stop())
		w.prune(Keep{})
		w.restores(Latest, nil)
	})
}

func TestPruneRefusesALocationWithoutBackups(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		m := w.create(Options{})
		w.store.each(manifestPrefix, w.store.lose)
		w.pass(orphanAge)
		if _, err := Prune(w.Context(), w.store, Keep{Days: 7}, false); !errors.Is(err, ErrNone) {
			w.Error(err)
		}
		w.must(m.Verify(w.Context(), w.store, true, func(int) {}))
	})
}

func TestPruneKeepsThePacksOfArchivedSegments(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(Options{})
		w.record()
		w.must(w.stop())
		w.store.each(segmentPrefix, archive)
		w.pass(orphanAge)
		w.prune(Keep{})
		w.store.each(segmentPrefix, func(o *storedObject) { o.Archived = false })
		w.restores(Latest, nil)
	})
}

func TestKeepWithinKeepsTheWayBackFromAnAccident(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(Options{})
		w.record()
		before := time.Now()
		w.write(1)
		w.create(Options{})
		w.must(w.stop())
		w.prune(Keep{Days: 7, Within: time.Hour})
		w.restores(before, nil)
		if lost := w.prune(Keep{Days: 7}).Lost["c"]; len(lost) != 1 || lost[0].From.After(before) || lost[0].To.Before(before) {
			w.Errorf("%s is not reported as lost: %v", before, lost)
		}
	})
}

func TestArchivedPacksAreWrittenAgain(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		for _, key := range []string{"", w.newKey()} {
			for _, age := range []func(*storedObject){archive, func(o *storedObject) { o.Retrieved = true }} {
				w.create(Options{ToKey: key})
				w.pass(orphanAge)
				w.store.each(packPrefix, age)
				m := w.create(Options{})
				w.store.each(packPrefix, func(o *storedObject) { o.Archived = o.Archived || o.Retrieved })
				w.restores(m.Time, w.keys[key])
			}
		}
	})
}

func TestFollowReplacesWhatDisappears(t *testing.T) {
	for prefix, within := range map[string]time.Duration{"": 0, manifestPrefix: 0, packPrefix: auditEvery, segmentPrefix: auditEvery} {
		inWorld(t, 1, func(w *world) {
			key := w.create(Options{ToKey: w.newKey()}).ToKey
			w.follow(Options{})
			w.record()
			w.store.each(prefix, w.store.lose)
			w.record()
			w.pass(within * worldEvery)
			w.restores(Latest, w.keys[key])
			w.encryptedSince(time.Time{})
			if n := strings.Count(w.noted(), "warning"); n != 1 {
				w.Errorf("%d warnings after the loss of %q:\n%s", n, prefix, w.noted())
			}
		})
	}
}

func TestFollowNeedsNoPermissionToDelete(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.store.noDelete = true
		key := w.newKey()
		w.follow(Options{ToKey: key})
		w.pass(5 * worldEvery)
		w.write(1)
		w.must(w.stop())
		w.restores(Latest, w.keys[key])
		if n := strings.Count(w.noted(), "cannot delete"); n != 1 {
			w.Errorf("%d notes:\n%s", n, w.noted())
		}
	})
}
