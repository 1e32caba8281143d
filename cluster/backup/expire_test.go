package backup_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/testing/testtier"
)

const retained = 72 * time.Hour

var scheduled = writing.Options{Scheduled: true}

func (w *world) expire() (int, error) {
	return backup.Expire(w.Context(), w.store, "c", retained, time.Now(), false)
}

// createOld changes some keys and creates a backup, which then outlives the retention period.
func (w *world) createOld(o writing.Options) *backup.Manifest {
	w.write(3)
	defer w.pass(retained)
	return w.create(o)
}

// wantIntact checks that the location has exactly these backups, and reads them.
func (w *world) wantIntact(want ...*backup.Manifest) {
	w.Helper()
	ids, err := backup.IDs(w.Context(), w.store)
	w.must(err)
	if !slices.EqualFunc(ids, want, func(id string, m *backup.Manifest) bool { return id == m.ID }) {
		w.Fatalf("the location has the backups %v instead of the %d expected ones", ids, len(want))
	}
	for _, m := range want {
		w.must(m.Verify(w.Context(), w.store, true, func(int) {}))
	}
}

func TestExpireKeepsEveryTimeOfThePeriodAndLittleElse(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	for seed := range uint64(5) {
		inWorld(t, seed, func(w *world) {
			w.create(writing.Options{}) // it stays, but must not keep the schedule's changes
			w.follow(scheduled)
			for round := range 80 {
				if w.record(); round%3 == 0 {
					w.create(scheduled)
					_, err := w.expire()
					w.must(err)
				}
				if round > 12 {
					w.restores(time.Now().Add(-retained), nil)
					w.restores(time.Now().Add(-retained+time.Duration(w.rng.Int64N(int64(retained-2*worldEvery)))), nil)
				}
			}
			for _, e := range w.list() {
				w.must(e.Problem)
				w.must(e.ChangesProblem)
			}
			if m, s, p := w.store.count(locations.ManifestPrefix), w.store.count(locations.SegmentPrefix), w.store.count(locations.PackPrefix); m > 7 || s > 18 || p > 32 {
				w.Errorf("%d backups, %d segments and %d packs remain", m, s, p)
			}
		})
	}
}

// echoing remembers its deletes, so that they can arrive again.
type echoing struct {
	locations.Storage
	deleted chan string
}

func (e echoing) Delete(ctx context.Context, name string) error {
	e.deleted <- name
	return e.Storage.Delete(ctx, name)
}

// A key is added and later deleted, so a backup has the same records as one that was pruned.
func TestBS2_ALateDeleteDamagesNoLaterBackup(t *testing.T) {
	for _, flat := range []uint64{0, 1} {
		t.Run(fmt.Sprint("flatBytes=", flat), func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				in := echoing{&directories{all: make(map[string]map[string]storedObject)}, make(chan string, 1000)}
				create := func(scheduled bool, change client.EventType, key string) *writing.Created {
					w.apply(client.Changes{Events: []client.Event{{Type: change, Key: key, Value: []byte("v")}}})
					made, err := writing.Create(w.Context(), w.cluster, in.Storage, writing.Options{Scheduled: scheduled, FlatBytes: flat})
					w.must(err)
					w.pass(retained)
					return made
				}
				create(true, client.EventPut, "{slot}lasting")
				create(true, client.EventPut, "{slot}passing")
				if same := create(true, client.EventDelete, "{slot}absent"); same.Written != 0 {
					w.Errorf("a backup of unchanged records wrote %d bytes", same.Written)
				}
				_, err := backup.Expire(w.Context(), in, "c", retained, time.Now(), false)
				if w.must(err); len(in.deleted) < 2 {
					w.Fatal("no pack was pruned")
				}
				last := create(false, client.EventDelete, "{slot}passing") // kvctl's backups are protected too
				for len(in.deleted) > 0 {
					w.must(in.Storage.Delete(w.Context(), <-in.deleted))
				}
				got := newMemory(1)
				_, err = restores.Restore(w.Context(), &backup.Past{Manifest: last.Manifest}, in, nil, got, restores.RestoreOptions{})
				w.must(err)
				same(t, got, &memory{records: w.cluster.state(backup.Latest)})
			})
		})
	}
}

func TestBS3_ExpireKeepsTheLastRestorableBackup(t *testing.T) {
	for name, damage := range map[string]func(*storedObject){"truncated": truncate, "archived": archive, "corrupt": corrupt} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				good := w.createOld(scheduled)
				for _, m := range []*backup.Manifest{w.createOld(scheduled), w.createOld(scheduled)} {
					for _, p := range backup.Except(m.Packs(), good.Packs()) {
						w.store.each(p.Name(), damage)
					}
				}
				if removed, err := w.expire(); removed != 0 || (err != nil) != (name == "corrupt") {
					w.Errorf("removed %d backups: %v", removed, err)
				}
				w.restores(good.Time, nil)
			})
		})
	}
}

func TestBS3_AClockThatIsAheadExpiresNothing(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		first, second := w.create(scheduled), w.create(scheduled)
		_, err := backup.Expire(w.Context(), w.store, "c", retained, time.Now().Add(backup.Year), false)
		w.must(err)
		w.wantIntact(first, second)
	})
}

func TestBS3_AnUnreadableManifestKeepsItsPacks(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		m := w.create(scheduled)
		w.pass(backup.OrphanAge)
		w.createOld(scheduled)
		w.store.each(locations.ManifestPrefix+m.ID, corrupt)
		if _, err := w.expire(); !locations.IsDamage(err) {
			w.Errorf("got %v, want damage", err)
		}
		w.must(m.Verify(w.Context(), w.store, true, func(int) {}))
	})
}

func TestBS4_ExpireRemovesOnlyTheClustersScheduledBackups(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.cluster.cut.id = "other"
		other := w.createOld(scheduled)
		w.cluster.cut.id = "c"
		w.follow(writing.Options{})
		w.record()
		recorded := time.Now()
		w.record()
		w.must(w.stop())
		manual := w.list()[1].Manifest
		w.createOld(scheduled)
		base, newest := w.createOld(scheduled), w.createOld(scheduled)
		_, err := w.expire()
		w.must(err)
		w.wantIntact(other, manual, base, newest)
		w.restores(recorded, nil)
	})
}

func TestARecentCatalogOmitsOlderObjects(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.follow(scheduled)
		for range 5 {
			w.record()
		}
		w.pass(time.Hour)
		last := w.create(scheduled)
		w.record()
		c := &backup.Catalog{From: w.store}
		if w.must(c.RefreshSince(w.Context(), last.Time)); len(c.Manifests) != 1 || len(c.Segments) != 1 || c.Entry(last).Until.IsZero() {
			w.Errorf("%d manifests and %d segments, which reach %v", len(c.Manifests), len(c.Segments), c.Entry(last).Until)
		}
	})
}

func TestADamagedSegmentKeepsOnlyThePacksOfItsTime(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.createOld(scheduled)
		w.write(3)
		w.follow(scheduled)
		w.record()
		w.must(w.stop())
		c, err := backup.OpenCatalog(w.Context(), w.store)
		w.must(err)
		w.store.each(locations.SegmentPrefix, corrupt)
		for range 3 {
			w.createOld(scheduled)
		}
		before := w.store.count(locations.PackPrefix)
		if _, err := w.expire(); err != nil || w.store.count(locations.PackPrefix) >= before {
			w.Errorf("no pack was removed: %v", err)
		}
		_, err = w.store.Get(w.Context(), backup.PacksOf(c.History("c").Segments)[0].Name())
		w.must(err)
	})
}
