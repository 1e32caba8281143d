package backup_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/recording"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/kverr"
)

// meanwhile is a storage in which something happens right after the first list of a prefix.
type meanwhile struct {
	locations.Storage
	prefix string
	do     func()
}

func (m *meanwhile) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	found, err := m.Storage.List(ctx, prefix)
	if do := m.do; do != nil && prefix == m.prefix {
		m.do = nil
		do()
	}
	return found, err
}

// While nothing changes, each segment takes the place of the one before.
func TestReadingBesideAnIdleFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, storage := newLive(t), newObjects()
		end := l.follow(storage, recording.FollowOptions{})
		l.write(20)
		time.Sleep(time.Minute)
		busy := &meanwhile{storage, locations.SegmentPrefix, func() { time.Sleep(5 * time.Second) }}
		if err := l.past(busy, nil, time.Now().Add(-10*time.Second)); err != nil {
			t.Error(err)
		}
		l.must(end())
	})
}

func TestReadingBesideAPrune(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage, m := newObjects(), newMemory(1)
		m.fill(rand.New(rand.NewPCG(1, 2)), 10<<10)
		create(t, m, storage)
		time.Sleep(time.Second)
		create(t, m, storage)
		same(t, restore(t, &meanwhile{storage, locations.ManifestPrefix, func() {
			if done, err := backup.Prune(t.Context(), storage, backup.Keep{}, false); err != nil || len(done.Backups) != 1 {
				t.Errorf("%+v, %v", done, err)
			}
		}}), m)
	})
}

// A prune has found the old packs of a backup that was cut short, and that one is repeated before it removes them.
func TestAPruneBesideABackupTakesNothingOfIt(t *testing.T) {
	dir, m := locations.Dir(t.TempDir()), newMemory(2)
	create(t, m, dir) // Prune refuses a location without backups
	m.fill(rand.New(rand.NewPCG(1, 2)), 200<<10)
	short, old := create(t, m, dir), time.Now().Add(-backup.OrphanAge-time.Minute)
	err := dir.Delete(t.Context(), locations.ManifestPrefix+short.ID+backup.ManifestSuffix)
	for _, p := range short.Packs() {
		err = errors.Join(err, os.Chtimes(filepath.Join(string(dir), p.Name()), old, old))
	}
	if err != nil {
		t.Fatal(err)
	}
	if done, err := backup.Prune(t.Context(), &meanwhile{dir, locations.PackPrefix, func() { create(t, m, dir) }}, backup.Keep{}, false); err != nil || done.Bytes == 0 {
		t.Fatalf("%+v, %v", done, err)
	}
	same(t, restore(t, dir), m)
}

// What an encrypted backup has written is of use to the next one of the same cluster and key, and to no other.
func TestAnEncryptedBackupThatWasCutShortGoesOn(t *testing.T) {
	//lint:ignore SA1019 Users have X25519 keys, which must keep working.
	key, err1 := age.GenerateX25519Identity()
	//lint:ignore SA1019 Users have X25519 keys, which must keep working.
	other, err2 := age.GenerateX25519Identity()
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	for _, next := range []struct {
		cluster string
		key     *age.X25519Identity
		goesOn  bool
	}{{"c", key, true}, {"d", key, false}, {"c", other, false}} {
		storage, m := newObjects(), newMemory(1)
		m.fill(rand.New(rand.NewPCG(3, 4)), 600<<10)
		o := writing.Options{PackBytes: 32 << 10, ToKey: key.Recipient().String()}
		if _, err := writing.Create(t.Context(), m, &dying{Storage: storage, left: 6}, o); !errors.Is(err, errKilled) {
			t.Fatal(err)
		}
		m.id, o.ToKey = next.cluster, next.key.Recipient().String()
		made, err := writing.Create(t.Context(), m, storage, o)
		if err != nil {
			t.Fatal(err)
		}
		if _, _, stored := made.Totals(); (made.Written < stored) != next.goesOn {
			t.Errorf("%d of %d bytes were written; it should go on: %v", made.Written, stored, next.goesOn)
		}
		if surplus := len(storage.all) - len(made.Packs()) - 1; next.goesOn && surplus != 0 {
			t.Errorf("%d objects are left over", surplus)
		}
		got := newMemory(1)
		if _, err := restores.Restore(t.Context(), &backup.Past{Manifest: made.Manifest}, storage, backup.Keys{next.key}, got, restores.RestoreOptions{}); err != nil {
			t.Fatal(err)
		}
		same(t, got, m)
	}
}

// hesitant is a cluster that needs some time for a cut.
type hesitant struct {
	*live
	needs time.Duration
}

func (h hesitant) Cut(ctx context.Context) (*adminv1.CreateCutResponse, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(h.needs):
		return h.live.Cut(ctx)
	}
}

// Follow is ended while its first backup is being made. Without an error everything can be restored.
func TestFollowWithoutItsBackupDoesNotEndWell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLive(t)
		l.write(20)
		for _, needs := range []time.Duration{8 * time.Second, time.Hour} {
			storage := newObjects()
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			err := recording.Follow(ctx, hesitant{l, needs}, l, storage, recording.FollowOptions{ClusterID: "c", Every: time.Second, Now: time.Now, Options: writing.Options{Note: t.Logf}})
			cancel()
			if restored, well := l.past(storage, nil, backup.Latest), needs < recording.FinishWithin; (err == nil) != well || (restored == nil) != well {
				t.Errorf("a backup of %s: follow ended with %v, a restore with %v", needs, err, restored)
			}
		}
	})
}

// refusing is a cluster that denies a cut after an hour.
type refusing struct{ writing.Cluster }

func (refusing) Cut(context.Context) (*adminv1.CreateCutResponse, error) {
	time.Sleep(time.Hour)
	return nil, kverr.Denied
}

func TestAStorageOutageDoesNotHideARefusedBackup(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		began, done := time.Now(), make(chan error, 1)
		outage := watchedPuts{w.store, func(name string, data []byte) error {
			if time.Since(began) >= time.Hour {
				return kverr.Unavailable
			}
			return w.store.Put(w.Context(), name, data)
		}}
		ctx, cancel := context.WithTimeout(w.Context(), 2*time.Hour)
		defer cancel()
		go func() {
			done <- recording.FollowFeed(ctx, refusing{}, w.cluster, outage, recording.FollowOptions{ClusterID: "c", Every: worldEvery, Now: time.Now})
		}()
		w.write(1)
		if err := <-done; !errors.Is(err, kverr.Denied) {
			w.Error(err)
		}
	})
}

// watchedPuts is a storage with a Put of its own.
type watchedPuts struct {
	locations.Storage
	put func(name string, data []byte) error
}

func (w watchedPuts) Put(_ context.Context, name string, data []byte) error { return w.put(name, data) }

// impatient is a cluster that gives its cut up when nobody has read for a minute, as nodes do.
type impatient struct {
	*memory
	idle *time.Timer
}

func (i impatient) Read(ctx context.Context, cut []byte, of *adminv1.CutShard, after []byte) (*adminv1.ReadCutResponse, error) {
	if !i.idle.Reset(time.Minute) {
		return nil, errors.New("the cut is gone")
	}
	return i.memory.Read(ctx, cut, of, after)
}

func TestASlowPlaceCostsNoBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage, m := newObjects(), newMemory(1)
		m.fill(rand.New(rand.NewPCG(1, 2)), 500<<10)
		slow := watchedPuts{storage, func(name string, data []byte) error {
			time.Sleep(5 * time.Minute)
			return storage.Put(t.Context(), name, data)
		}}
		if _, err := writing.Create(t.Context(), impatient{m, time.AfterFunc(time.Minute, func() {})}, slow, writing.Options{PackBytes: 64 << 10}); err != nil {
			t.Fatal(err)
		}
		same(t, restore(t, storage), m)
	})
}

func TestAPlaceThatLosesAnObjectGetsNoBackup(t *testing.T) {
	storage, m, lost := newObjects(), newMemory(1), ""
	m.fill(rand.New(rand.NewPCG(1, 2)), 200<<10)
	_, err := writing.Create(t.Context(), m, watchedPuts{storage, func(name string, data []byte) error {
		if lost == "" {
			lost = name
			return nil
		}
		return storage.Put(t.Context(), name, data)
	}}, writing.Options{PackBytes: 64 << 10})
	if bad, is := errors.AsType[*locations.DamagedError](err); !is || bad.Object != lost {
		t.Errorf("%s was lost: %v", lost, err)
	}
	if _, err := backup.Find(t.Context(), storage, ""); !errors.Is(err, backup.ErrNone) {
		t.Errorf("there is a backup: %v", err)
	}
	create(t, m, storage)
	same(t, restore(t, storage), m)
}
