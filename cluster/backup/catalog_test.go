package backup_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/recording"
	"github.com/ringfort/ringfort/cluster/backup/writing"
)

func TestPruneKeepsTheLastRestorableBackup(t *testing.T) {
	for i := range 4 {
		inWorld(t, 1, func(w *world) {
			intact := w.create(writing.Options{})
			w.write(1)
			damaged := w.create(writing.Options{})
			w.store.each(backup.Except(damaged.Packs(), intact.Packs())[0].Name(), []func(*storedObject){w.store.lose, archive, truncate, corrupt}[i])
			w.pass(backup.OrphanAge)
			if done := w.prune(backup.Keep{Days: 7}); len(done.Backups) != 0 || len(done.Unrestorable) != 1 {
				w.Errorf("damage %d: %+v", i, done)
			}
			w.restores(intact.Time, nil)
			if _, err := w.find(backup.Latest); i < 3 && !locations.IsDamage(err) {
				w.Errorf("damage %d: the older backup passes for the latest state: %v", i, err)
			}
		})
	}
}

func TestPruneKeepsChangesThatLeadPastDamagedBackups(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		intact := w.create(writing.Options{})
		w.follow(writing.Options{})
		for range 2 {
			w.record()
			w.record()
			w.store.each(backup.Except(w.create(writing.Options{}).Packs(), intact.Packs())[0].Name(), w.store.lose)
		}
		w.must(w.stop())
		w.prune(backup.Keep{})
		w.restores(backup.Latest, nil)
	})
}

func TestPruneRefusesALocationWithoutBackups(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		m := w.create(writing.Options{})
		w.store.each(locations.ManifestPrefix, w.store.lose)
		w.pass(backup.OrphanAge)
		if _, err := backup.Prune(w.Context(), w.store, backup.Keep{Days: 7}, false); !errors.Is(err, backup.ErrNone) {
			w.Error(err)
		}
		w.must(m.Verify(w.Context(), w.store, true, func(int) {}))
	})
}

func TestPruneKeepsThePacksOfArchivedSegments(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(writing.Options{})
		w.record()
		w.must(w.stop())
		w.store.each(locations.SegmentPrefix, archive)
		w.pass(backup.OrphanAge)
		w.prune(backup.Keep{})
		w.store.each(locations.SegmentPrefix, func(o *storedObject) { o.Archived = false })
		w.restores(backup.Latest, nil)
	})
}

func TestKeepWithinKeepsTheWayBackFromAnAccident(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(writing.Options{})
		w.record()
		before := time.Now()
		w.write(1)
		w.create(writing.Options{})
		w.must(w.stop())
		w.prune(backup.Keep{Days: 7, Within: time.Hour})
		w.restores(before, nil)
		if lost := w.prune(backup.Keep{Days: 7}).Lost["c"]; len(lost) != 1 || lost[0].From.After(before) || lost[0].To.Before(before) {
			w.Errorf("%s is not reported as lost: %v", before, lost)
		}
	})
}

func TestArchivedPacksAreWrittenAgain(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		for _, key := range []string{"", w.newKey()} {
			for _, age := range []func(*storedObject){archive, func(o *storedObject) { o.Retrieved = true }} {
				w.create(writing.Options{ToKey: key})
				w.pass(backup.OrphanAge)
				w.store.each(locations.PackPrefix, age)
				m := w.create(writing.Options{})
				w.store.each(locations.PackPrefix, func(o *storedObject) { o.Archived = o.Archived || o.Retrieved })
				w.restores(m.Time, w.keys[key])
			}
		}
	})
}

func TestFollowReplacesWhatDisappears(t *testing.T) {
	for prefix, within := range map[string]time.Duration{"": 0, locations.ManifestPrefix: 0, locations.PackPrefix: recording.AuditEvery, locations.SegmentPrefix: recording.AuditEvery} {
		inWorld(t, 1, func(w *world) {
			key := w.create(writing.Options{ToKey: w.newKey()}).ToKey
			w.follow(writing.Options{})
			w.record()
			w.store.each(prefix, w.store.lose)
			w.record()
			w.pass(within * worldEvery)
			w.restores(backup.Latest, w.keys[key])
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
		w.follow(writing.Options{ToKey: key})
		w.pass(5 * worldEvery)
		w.write(1)
		w.must(w.stop())
		w.restores(backup.Latest, w.keys[key])
		if n := strings.Count(w.noted(), "cannot delete"); n != 1 {
			w.Errorf("%d notes:\n%s", n, w.noted())
		}
	})
}
