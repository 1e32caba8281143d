package backup_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/shardmap"
)

// directories is a storage that lists a directory without looking at the others.
type directories struct {
	mu      sync.Mutex
	all     map[string]map[string]storedObject
	longest int // listing
}

func (d *directories) Put(_ context.Context, name string, data []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.all[path.Dir(name)] == nil {
		d.all[path.Dir(name)] = make(map[string]storedObject)
	}
	d.all[path.Dir(name)][name] = storedObject{locations.Object{Name: name, Bytes: int64(len(data)), Modified: time.Now()}, data}
	return nil
}

func (d *directories) Get(_ context.Context, name string) ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if o, found := d.all[path.Dir(name)][name]; found {
		return o.data, nil
	}
	return nil, fs.ErrNotExist
}

func (d *directories) List(_ context.Context, prefix string) (found []locations.Object, _ error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, o := range d.all[path.Dir(prefix)] {
		found = append(found, o.Object)
	}
	d.longest = max(d.longest, len(found))
	return found, nil
}

func (d *directories) Delete(_ context.Context, name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.all[path.Dir(name)], name)
	return nil
}

// inSlots returns the names of the objects in slot directories.
func (d *directories) inSlots() (names []string) {
	for dir, objects := range d.all {
		if strings.HasSuffix(dir, "/packs") {
			names = slices.AppendSeq(names, maps.Keys(objects))
		}
	}
	slices.Sort(names)
	return names
}

// large is a cluster of a few slots with many packs each, which is large for its options.
type large struct {
	*testing.T
	*spread
	storage *directories
	options writing.Options
}

const largeSlots, keysPerSlot = 8, 12

func withLarge(t *testing.T, test func(large)) {
	synctest.Test(t, func(t *testing.T) {
		l := large{t, newSpread(2, 3, 2*writing.RangeBytes), &directories{all: make(map[string]map[string]storedObject)}, writing.Options{PackBytes: 1, FlatBytes: 10}}
		clear(l.records)
		for i := range largeSlots * keysPerSlot {
			l.put(i, "first")
		}
		test(l)
	})
}

func (l large) put(i int, value string) {
	_ = l.Put(l.Context(), fmt.Sprintf("{%d}%d", i%largeSlots, i), []byte(value), restores.Expiry{}) // it never fails
}

func (l large) backUp() *writing.Created { return l.create(l.T, l.storage, l.options) }

func (l large) prune(keep backup.Keep) *backup.Pruned {
	l.Helper()
	done, err := backup.Prune(l.Context(), l.storage, keep, false)
	if err != nil {
		l.Fatal(err)
	}
	return done
}

func TestALargeBackupHasBoundedListingsAndWritesWhatIsNew(t *testing.T) {
	withLarge(t, func(l large) {
		first := l.backUp()
		records, _, stored := first.Totals()
		if first.Format != backup.IndexedFormat || len(first.Packs()) != largeSlots || records != largeSlots*keysPerSlot || stored != first.Written {
			t.Errorf("format %d names %d objects with %d records and %d of %d bytes", first.Format, len(first.Packs()), records, stored, first.Written)
		}
		time.Sleep(2 * backup.OrphanAge)
		l.put(5, "second")
		l.backUp()
		same(l.T, restore(l.T, l.storage), l.memory)
		if packs := len(l.storage.inSlots()); packs != largeSlots*keysPerSlot+1 || l.storage.longest > keysPerSlot+1 {
			t.Errorf("there are %d packs, and the longest listing had %d objects", packs, l.storage.longest)
		}

		got, slot := newMemory(1), shardmap.SlotOf([]byte("{5}"))
		only := restores.Selection{Slots: shardmap.Arc{From: slot, To: slot + 1}}
		_, err := restores.Restore(l.Context(), &backup.Past{Manifest: first.Manifest}, l.storage, nil, got, restores.RestoreOptions{Only: only})
		if err != nil || len(got.records) != keysPerSlot || len(first.PacksIn(only.Slots)) != 1 {
			t.Errorf("one slot has %d keys: %v", len(got.records), err)
		}
	})
}

func TestDataThatCompressesWellStillGetsIndexes(t *testing.T) {
	withLarge(t, func(l large) {
		l.shardBytes = 0
		if made := l.backUp(); made.Format != backup.IndexedFormat {
			t.Errorf("%d packs are in a manifest of format %d", len(made.Packs()), made.Format)
		}
		same(l.T, restore(l.T, l.storage), l.memory)
	})
}

func TestDamageInASlotDirectoryIsNamed(t *testing.T) {
	withLarge(t, func(l large) {
		made := l.backUp()
		name := l.storage.inSlots()[rand.New(rand.NewPCG(1, 2)).IntN(largeSlots*keysPerSlot)]
		named := func(what string, err error) {
			if bad, is := errors.AsType[*locations.DamagedError](err); !is || bad.Object != name || !bad.InPack() {
				t.Errorf("%s: got %v, want damage to %s", what, err, name)
			}
		}
		l.storage.all[path.Dir(name)][name].data[0] ^= 1
		named("verify --read", made.Verify(l.Context(), l.storage, true, func(int) {}))
		_, err := restores.Restore(l.Context(), &backup.Past{Manifest: made.Manifest}, l.storage, nil, newMemory(1), restores.RestoreOptions{})
		named("restore", err)
		delete(l.storage.all[path.Dir(name)], name)
		named("verify", made.Verify(l.Context(), l.storage, false, func(int) {}))
		_, err = backup.FindPast(l.Context(), l.storage, made.Manifest, backup.Latest)
		named("restore --at", err)
		l.backUp()
		same(l.T, restore(l.T, l.storage), l.memory)
	})
}

func TestACorruptIndexIsWrittenAgain(t *testing.T) {
	withLarge(t, func(l large) {
		first := l.backUp()
		l.storage.all["packs"][first.Packs()[0].Name()].data[0] ^= 1
		l.backUp()
		same(l.T, restore(l.T, l.storage), l.memory)
	})
}

func TestBK2_PruneRemovesOnlyOldPacksThatNoIndexLists(t *testing.T) {
	withLarge(t, func(l large) {
		l.backUp()
		l.put(0, "second")
		l.put(1, "second")
		second := l.backUp()
		if done := l.prune(backup.Keep{}); len(done.Backups) != 1 || done.Bytes != 0 {
			t.Errorf("with young packs: %+v", done)
		}
		time.Sleep(backup.OrphanAge)
		l.put(2, "third")
		l.backUp()
		lost := backup.IndexesBySlot(second.Packs())[uint32(shardmap.SlotOf([]byte("{2}")))][0].Name()
		index := l.storage.all["packs"][lost]
		delete(l.storage.all["packs"], lost)
		l.prune(backup.Keep{Last: 2})
		l.storage.all["packs"][lost] = index
		if err := second.Verify(l.Context(), l.storage, true, func(int) {}); err != nil || len(l.storage.inSlots()) != largeSlots*keysPerSlot+1 {
			t.Errorf("%d packs are left: %v", len(l.storage.inSlots()), err)
		}
		same(l.T, restore(l.T, l.storage), l.memory)
	})
}

// crowded counts the most reads and deletes that a storage has had at a time.
type crowded struct {
	locations.Storage
	mu            sync.Mutex
	running, most int
}

func (c *crowded) count(delta int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running += delta
	c.most = max(c.most, c.running)
}

func (c *crowded) wait() {
	c.count(1)
	time.Sleep(time.Millisecond)
	c.count(-1)
}

func (c *crowded) Get(ctx context.Context, name string) ([]byte, error) {
	c.wait()
	return c.Storage.Get(ctx, name)
}

func (c *crowded) Delete(ctx context.Context, name string) error {
	c.wait()
	return c.Storage.Delete(ctx, name)
}

func TestSlotDirectoriesShareTheLimitOfRequests(t *testing.T) {
	withLarge(t, func(l large) {
		reads, deletes := &crowded{Storage: l.storage}, &crowded{Storage: l.storage}
		first := l.backUp()
		if err := first.Verify(l.Context(), reads, true, func(int) {}); err != nil {
			l.Fatal(err)
		}
		time.Sleep(backup.OrphanAge)
		for i := range largeSlots * keysPerSlot {
			l.put(i, "second")
		}
		l.backUp()
		done, err := backup.Prune(l.Context(), deletes, backup.Keep{Last: 1}, false)
		if err != nil || done.Bytes == 0 {
			l.Fatalf("got %+v, %v", done, err)
		}
		if reads.most > locations.ObjectsAtOnce || deletes.most > locations.ObjectsAtOnce {
			l.Errorf("%d reads and %d deletes ran at a time, want at most %d", reads.most, deletes.most, locations.ObjectsAtOnce)
		}
	})
}

func TestBK2_ALargeBackupWithAMissingPackDisplacesNoOther(t *testing.T) {
	withLarge(t, func(l large) {
		l.backUp()
		before := l.storage.inSlots()
		l.put(0, "second")
		l.backUp()
		name := backup.Except(l.storage.inSlots(), before)[0]
		delete(l.storage.all[path.Dir(name)], name)
		if done := l.prune(backup.Keep{NoRead: true}); len(done.Backups) != 0 || len(done.Unrestorable) != 1 {
			t.Errorf("got %+v", done)
		}
	})
}

func TestSlotDirectoriesArePrunedAfterTheLastLargeBackupIsGone(t *testing.T) {
	withLarge(t, func(l large) {
		l.backUp()
		l.options.FlatBytes = 0
		if made := l.backUp(); made.Format != backup.FlatFormat {
			t.Fatalf("a small cluster has format %d", made.Format)
		}
		l.prune(backup.Keep{})
		time.Sleep(backup.OrphanAge)
		if l.prune(backup.Keep{}); len(l.storage.inSlots()) != 0 {
			t.Errorf("%d packs are left", len(l.storage.inSlots()))
		}
	})
}

func TestALargeEncryptedBackupResumesAndStaysEncrypted(t *testing.T) {
	//lint:ignore SA1019 Users have X25519 keys, which must keep working.
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	withLarge(t, func(l large) {
		l.options.ToKey = key.Recipient().String()
		noManifest := watchedPuts{l.storage, func(name string, data []byte) error {
			if time.Sleep(time.Millisecond); strings.HasPrefix(name, locations.ManifestPrefix) {
				return errKilled
			}
			return l.storage.Put(l.Context(), name, data)
		}}
		if _, err := writing.Create(l.Context(), l.spread, noManifest, l.options); !errors.Is(err, errKilled) {
			t.Fatal(err)
		}
		if _, err := writing.Create(l.Context(), l.spread, l.storage, writing.Options{}); !errors.Is(err, writing.ErrKeyNeeded) {
			t.Errorf("without a key: %v", err)
		}
		made, got := l.backUp(), newMemory(1)
		_, err := restores.Restore(l.Context(), &backup.Past{Manifest: made.Manifest}, l.storage, backup.Keys{key}, got, restores.RestoreOptions{})
		if err != nil || made.Written != 0 || len(l.storage.inSlots()) != largeSlots*keysPerSlot {
			t.Errorf("%d bytes were written again, and %d objects are left: %v", made.Written, len(l.storage.inSlots()), err)
		}
		same(l.T, got, l.memory)
	})
}
