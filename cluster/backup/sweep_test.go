package backup_test

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/writing"
)

// inBothPrunings runs a test with kvctl's pruning and with a schedule's. Both keep the two newest
// backups, provided that backups are an hour apart.
func inBothPrunings(t *testing.T, test func(w *world, prune func(locations.Storage) error)) {
	t.Run("Prune", func(t *testing.T) {
		inWorld(t, 1, func(w *world) {
			test(w, func(in locations.Storage) error {
				_, err := backup.Prune(w.Context(), in, backup.Keep{Last: 2}, false)
				return err
			})
		})
	})
	t.Run("Expire", func(t *testing.T) {
		inWorld(t, 1, func(w *world) {
			test(w, func(in locations.Storage) error {
				_, err := backup.Expire(w.Context(), in, "c", time.Minute, time.Now(), false)
				return err
			})
		})
	})
}

// hourly creates backups that each have a pack of their own, and one that they share.
func (w *world) hourly(n int, to locations.Storage, o writing.Options) (made []*backup.Manifest) {
	put := func(key string) {
		w.apply(client.Changes{Events: []client.Event{{Type: client.EventPut, Key: key, Value: []byte("v")}}})
	}
	put("lasting")
	o.PackBytes = 1
	for range n {
		put("changing")
		created, err := writing.Create(w.Context(), w.cluster, to, o)
		w.must(err)
		made = append(made, created.Manifest)
		w.pass(time.Hour)
	}
	return made
}

// wantPacks checks which backups still have all their packs.
func (w *world) wantPacks(in locations.Storage, backups []*backup.Manifest, want ...bool) {
	w.Helper()
	for i, m := range backups {
		if err := m.Verify(w.Context(), in, true, func(int) {}); (err == nil) != want[i] {
			w.Errorf("backup %d: got %v, want all its packs: %t", i, err, want[i])
		}
	}
}

func TestPruningFreesThePacksOfScheduledBackupsAtOnce(t *testing.T) {
	for _, flat := range []uint64{0, 1} {
		inBothPrunings(t, func(w *world, prune func(locations.Storage) error) {
			in := &directories{all: make(map[string]map[string]storedObject)}
			backups := w.hourly(4, in, writing.Options{Scheduled: true, FlatBytes: flat})
			w.must(prune(in))
			w.wantPacks(in, backups, false, false, true, true)
		})
	}
}

// undeletable refuses to delete the objects with a prefix.
type undeletable struct {
	locations.Storage
	prefix string
}

func (u undeletable) Delete(ctx context.Context, name string) error {
	if strings.HasPrefix(name, u.prefix) {
		return fs.ErrPermission
	}
	return u.Storage.Delete(ctx, name)
}

func TestBS2_AYoungPackStaysWhileAReceiptOffersItForReuse(t *testing.T) {
	inBothPrunings(t, func(w *world, prune func(locations.Storage) error) {
		backups := w.hourly(3, undeletable{w.store, locations.PackPrefix}, scheduled)
		w.must(prune(w.store))
		w.wantPacks(w.store, backups, true, true, true)
	})
}

// beforeList calls a function before each listing.
type beforeList struct {
	locations.Storage
	call func(prefix string)
}

func (b beforeList) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	b.call(prefix)
	return b.Storage.List(ctx, prefix)
}

func TestBS2_ABackupThatFinishesDuringPruningKeepsThePacksItReused(t *testing.T) {
	for _, flat := range []uint64{0, 1} {
		inBothPrunings(t, func(w *world, prune func(locations.Storage) error) {
			in := echoing{&directories{all: make(map[string]map[string]storedObject)}, make(chan string, 1000)}
			late := *w.hourly(3, in.Storage, writing.Options{Scheduled: true, FlatBytes: flat})[0]
			late.Time = time.Now()
			finish := sync.OnceFunc(func() { w.must(late.Write(w.Context(), in)) })
			w.must(prune(beforeList{in, func(prefix string) {
				sweepsSlots := strings.HasPrefix(prefix, backup.SlotPrefix) && len(in.deleted) > 0
				if sweepsSlots || flat == 0 && prefix == locations.PackPrefix {
					finish()
				}
			}}))
			w.wantPacks(in, []*backup.Manifest{&late}, true)
		})
	}
}

func TestPruningContinuesAfterAFailedDelete(t *testing.T) {
	inBothPrunings(t, func(w *world, prune func(locations.Storage) error) {
		backups := w.hourly(5, w.store, scheduled)
		if err := prune(undeletable{w.store, locations.ManifestPrefix + backups[2].ID}); !errors.Is(err, fs.ErrPermission) {
			w.Errorf("got %v, want the failed delete", err)
		}
		w.wantIntact(backups[2:]...)
		w.wantPacks(w.store, backups[:2], false, false)
	})
}

func TestPruneSaysWhenOtherPacksAreFreed(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		backups := w.hourly(2, w.store, writing.Options{})
		first := w.prune(backup.Keep{Last: 1})
		if wait := first.DeferredUntil.Sub(backups[0].Time).Round(time.Hour); first.Bytes != 0 || first.Deferred == 0 || wait != backup.OrphanAge {
			w.Errorf("got %+v, want all packs to wait for %v", first.Space, backup.OrphanAge)
		}
		if second := w.prune(backup.Keep{Last: 1, FreeNow: true}); second.Space != (backup.Space{Bytes: first.Deferred}) {
			w.Errorf("with FreeNow: got %+v, want %d bytes freed", second.Space, first.Deferred)
		}
		w.wantPacks(w.store, backups, false, true)
	})
}
