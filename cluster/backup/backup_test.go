package backup_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"filippo.io/age"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/shardmap"
)

// memory is a cluster in memory, and a target.
type memory struct {
	id      string
	mu      sync.Mutex
	records map[string]*adminv1.CutRecord
	shards  int
	version uint64
	cut     []*adminv1.CutRecord // by slot and key
	reads   int                  // pages
}

func newMemory(shards int) *memory {
	return &memory{id: "c", records: make(map[string]*adminv1.CutRecord), shards: shards}
}

func (m *memory) Put(_ context.Context, key string, value []byte, expiry restores.Expiry) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.version++
	r := &adminv1.CutRecord{Key: []byte(key), Value: slices.Clone(value), Version: m.version}
	if expiry.Left != 0 {
		r.Expires = uint64(time.Now().Add(expiry.Left).UnixMicro())
	}
	m.records[key] = r
	return nil
}

func (m *memory) Delete(_ context.Context, key string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.records, key)
	return nil
}

// compare is the order of a cut.
func compare(a, b []byte) int {
	return cmp.Or(cmp.Compare(shardmap.SlotOf(a), shardmap.SlotOf(b)), bytes.Compare(a, b))
}

// fill writes keys that have about the given size in all.
func (m *memory) fill(rng *rand.Rand, size int) {
	for size > 0 {
		value := make([]byte, 1+rng.IntN(4<<10))
		for i := range value {
			value[i] = byte(rng.Uint32())
		}
		_ = m.Put(context.Background(), fmt.Sprint("k", rng.IntN(1e6)), value, restores.Expiry{}) // it never fails
		size -= len(value)
	}
}

func (m *memory) Cut(context.Context) (*adminv1.CreateCutResponse, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cut = slices.SortedFunc(maps.Values(m.records), func(a, b *adminv1.CutRecord) int { return compare(a.GetKey(), b.GetKey()) })
	c := &adminv1.CreateCutResponse{Cut: []byte("cut"), ClusterId: m.id, UnixUs: uint64(time.Now().UnixMicro())}
	for i := range m.shards {
		c.Shards = append(c.Shards, &adminv1.CutShard{
			Shard: uint64(i + 2), From: uint32(i * shardmap.Slots / m.shards), To: uint32((i + 1) * shardmap.Slots / m.shards),
			Version: m.version, NodeId: "n",
		})
	}
	return c, nil
}

func (m *memory) Read(_ context.Context, _ []byte, of *adminv1.CutShard, after []byte) (*adminv1.ReadCutResponse, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reads++
	var page []*adminv1.CutRecord
	for _, r := range m.cut {
		slot := uint32(shardmap.SlotOf(r.GetKey()))
		if slot >= of.GetFrom() && slot < of.GetTo() && (after == nil || compare(r.GetKey(), after) > 0) {
			page = append(page, r)
		}
	}
	resp := &adminv1.ReadCutResponse{Done: len(page) <= 100}
	resp.Records = page[:min(100, len(page))]
	if len(page) > 0 {
		resp.Last = resp.Records[len(resp.Records)-1].GetKey()
	}
	return resp, nil
}

func (*memory) Release(context.Context, []byte, *adminv1.CutShard) {}

func (m *memory) End([]byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cut = nil
}

// same compares keys and values.
func same(t *testing.T, got, want *memory) {
	t.Helper()
	if len(got.records) != len(want.records) {
		t.Errorf("%d keys instead of %d", len(got.records), len(want.records))
	}
	for key, r := range want.records {
		if string(got.records[key].GetValue()) != string(r.GetValue()) {
			t.Errorf("key %s has another value", key)
		}
	}
}

func create(t *testing.T, m *memory, to locations.Storage) *writing.Created {
	t.Helper()
	made, err := writing.Create(t.Context(), m, to, writing.Options{PackBytes: 64 << 10})
	if err != nil {
		t.Fatal(err)
	}
	return made
}

func restore(t *testing.T, from locations.Storage) *memory {
	t.Helper()
	m, err := backup.Find(t.Context(), from, "")
	if err != nil {
		t.Fatal(err)
	}
	got := newMemory(1)
	if _, err := restores.Restore(t.Context(), &backup.Past{Manifest: m}, from, nil, got, restores.RestoreOptions{}); err != nil {
		t.Fatal(err)
	}
	return got
}

// Each backup is whole by itself, and costs what is new.
func TestABackupWritesWhatIsNew(t *testing.T) {
	dir, rng, m := locations.Dir(t.TempDir()), rand.New(rand.NewPCG(1, 2)), newMemory(3)
	m.fill(rng, 2<<20)
	first := create(t, m, dir)
	if _, data, _ := first.Totals(); first.Written < data {
		t.Errorf("%d bytes were written of %d", first.Written, data)
	}
	same(t, restore(t, dir), m)
	reads := m.reads
	if again := create(t, m, dir); again.Written != 0 || m.reads != reads {
		t.Errorf("without a change %d bytes were written and %d pages read", again.Written, m.reads-reads)
	}
	m.fill(rng, 1)
	for key := range m.records {
		delete(m.records, key)
		break
	}
	m.shards = 7 // where shards begin and end does not matter much
	second := create(t, m, dir)
	if _, data, _ := second.Totals(); second.Written == 0 || second.Written > data/2 {
		t.Errorf("%d of %d bytes were written after a small change", second.Written, data)
	}
	same(t, restore(t, dir), m)
}

func TestDueKeysAreLeftOut(t *testing.T) {
	dir, m := locations.Dir(t.TempDir()), newMemory(1)
	_ = m.Put(t.Context(), "gone", nil, restores.Expiry{Left: -time.Second}) // it never fails
	_ = m.Put(t.Context(), "there", nil, restores.Expiry{Left: time.Hour})
	create(t, m, dir)
	got := restore(t, dir)
	before, after := m.records["there"].GetExpires(), got.records["there"].GetExpires()
	if len(got.records) != 1 || after < before-1e6 || after > before+1e6 {
		t.Errorf("%v, deadline %d instead of %d", got.records, after, before)
	}
}

// Whatever object of a backup is missing, cut short or has another byte is named, by verify and by restore.
func TestDamageIsNamed(t *testing.T) {
	dir, m := t.TempDir(), newMemory(3)
	m.fill(rand.New(rand.NewPCG(1, 2)), 500<<10)
	create(t, m, locations.Dir(dir))
	objects := 0
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		objects++
		whole, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		flipped := slices.Clone(whole)
		flipped[len(flipped)/2] ^= 1
		for what, damaged := range map[string][]byte{"removed": nil, "cut": whole[:len(whole)-1], "flipped": flipped} {
			if err := os.Remove(path); err != nil {
				return err
			}
			if damaged != nil {
				if err := os.WriteFile(path, damaged, 0o600); err != nil {
					return err
				}
			}
			refused(t, dir, path, what)
			if err := os.WriteFile(path, whole, 0o600); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || objects < 4 {
		t.Fatalf("%d objects, %v", objects, err)
	}
	same(t, restore(t, locations.Dir(dir)), m)
}

func refused(t *testing.T, dir, path, what string) {
	t.Helper()
	found, err := backup.Find(t.Context(), locations.Dir(dir), "")
	if what == "removed" && strings.HasSuffix(path, backup.ManifestSuffix) {
		if !errors.Is(err, backup.ErrNone) {
			t.Errorf("without its manifest: %v", err)
		}
		return
	}
	errs := []error{err}
	if err == nil {
		target := newMemory(1)
		_, restored := restores.Restore(t.Context(), &backup.Past{Manifest: found}, locations.Dir(dir), nil, target, restores.RestoreOptions{})
		errs = []error{found.Verify(t.Context(), locations.Dir(dir), true, func(int) {}), restored}
		if what != "flipped" && len(target.records) > 0 {
			t.Errorf("%s %s: %d keys were written", what, path, len(target.records))
		}
	}
	for _, err := range errs {
		if bad := (*locations.DamagedError)(nil); !errors.As(err, &bad) || !strings.HasSuffix(path, filepath.FromSlash(bad.Object)) {
			t.Errorf("%s %s: %v", what, path, err)
		}
	}
}

// objects is a storage in memory.
type objects struct {
	mu  sync.Mutex
	all map[string][]byte

	repeated int // objects that were there already
}

func newObjects() *objects { return &objects{all: make(map[string][]byte)} }

func (o *objects) Put(_ context.Context, name string, data []byte) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, there := o.all[name]; there {
		o.repeated++
	}
	o.all[name] = data
	return nil
}

func (o *objects) Get(_ context.Context, name string) ([]byte, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if data, found := o.all[name]; found {
		return data, nil
	}
	return nil, fs.ErrNotExist
}

func (o *objects) List(_ context.Context, prefix string) (found []locations.Object, _ error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(o.all)) {
		if strings.HasPrefix(name, prefix) {
			found = append(found, locations.Object{Name: name, Bytes: int64(len(o.all[name])), Modified: time.Now()})
		}
	}
	return found, nil
}

func (o *objects) Delete(_ context.Context, name string) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.all, name)
	return nil
}

// dying is a storage whose user is killed before some write.
type dying struct {
	locations.Storage
	left int
	mu   sync.Mutex
}

var errKilled = errors.New("killed")

func (d *dying) Put(ctx context.Context, name string, data []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.left--; d.left < 0 {
		return errKilled
	}
	return d.Storage.Put(ctx, name, data)
}

// Killed at any write and repeated, a backup is what it would have been, and what was written is not written again.
func TestABackupThatWasCutShortGoesOn(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	rng, m := rand.New(rand.NewPCG(3, 4)), newMemory(3)
	m.fill(rng, 600<<10)
	whole := create(t, m, newObjects())
	for range 100 {
		storage := newObjects()
		for {
			made, err := writing.Create(t.Context(), m, &dying{Storage: storage, left: rng.IntN(8)}, writing.Options{PackBytes: 64 << 10})
			if err == nil {
				if fmt.Sprint(made.Ranges) != fmt.Sprint(whole.Ranges) {
					t.Fatal("the backup is another one")
				}
				break
			}
			if ids, _ := backup.IDs(t.Context(), storage); !errors.Is(err, errKilled) || len(ids) > 0 {
				t.Fatalf("%v, backups %v", err, ids)
			}
		}
		if storage.repeated > 0 {
			t.Fatalf("%d objects were written again", storage.repeated)
		}
	}
}

// Who makes backups cannot read them, and finds what is there already all the same.
func TestAnEncryptedBackup(t *testing.T) {
	//lint:ignore SA1019 Users have X25519 keys, which must keep working.
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	storage, rng, m := newObjects(), rand.New(rand.NewPCG(9, 10)), newMemory(2)
	m.fill(rng, 400<<10)
	_ = m.Put(t.Context(), "secret", []byte("open sesame"), restores.Expiry{}) // it never fails
	create(t, m, storage)
	o := writing.Options{PackBytes: 64 << 10, ToKey: key.Recipient().String()}
	first, err := writing.Create(t.Context(), m, storage, o)
	if err != nil {
		t.Fatal(err)
	}
	if _, data, _ := first.Totals(); first.Written < data {
		t.Errorf("%d of %d bytes were written: packs for everybody were used", first.Written, data)
	}
	m.fill(rng, 1)
	second, err := writing.Create(t.Context(), m, storage, o)
	if err != nil || second.Written == 0 || second.Written > first.Written/2 {
		t.Fatalf("%+v, %v", second, err)
	}
	got := newMemory(1)
	if _, err := restores.Restore(t.Context(), &backup.Past{Manifest: second.Manifest}, storage, backup.Keys{key}, got, restores.RestoreOptions{}); err != nil {
		t.Fatal(err)
	}
	same(t, got, m)
	//lint:ignore SA1019 Users have X25519 keys, which must keep working.
	other, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	for _, keys := range []backup.Keys{nil, {other}} {
		if _, err := restores.Restore(t.Context(), &backup.Past{Manifest: second.Manifest}, storage, keys, newMemory(1), restores.RestoreOptions{}); err == nil {
			t.Errorf("restored with %v", keys)
		}
	}
}

// Two clusters are backed up to the same place, with the same keys and versions and with values of their
// own. Each backup has its cluster's, also where packs are encrypted and known by keys and versions only.
func TestBackupsOfTwoClustersInOnePlace(t *testing.T) {
	//lint:ignore SA1019 Users have X25519 keys, which must keep working.
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	storage, clusters := locations.Dir(t.TempDir()), map[string]*memory{"a": newMemory(1), "b": newMemory(1)}
	made := make(map[string]*writing.Created)
	for range 2 {
		for _, id := range []string{"a", "b"} {
			m := clusters[id]
			m.id = id
			if made[id] == nil {
				_ = m.Put(t.Context(), "k", []byte("value of "+id), restores.Expiry{}) // it never fails
			}
			m.reads = 0
			again := made[id] != nil
			if made[id], err = writing.Create(t.Context(), m, storage, writing.Options{ToKey: identity.Recipient().String()}); err != nil {
				t.Fatal(err)
			}
			if again && m.reads > 0 {
				t.Errorf("%s was read again, and nothing was written to it since its last backup", id)
			}
			got := newMemory(1)
			if _, err := restores.Restore(t.Context(), &backup.Past{Manifest: made[id].Manifest}, storage, backup.Keys{identity}, got, restores.RestoreOptions{}); err != nil {
				t.Fatal(err)
			}
			same(t, got, m)
		}
	}
	several := (*backup.SeveralError)(nil)
	if _, err := backup.Find(t.Context(), storage, ""); !errors.As(err, &several) || !strings.Contains(err.Error(), made["a"].ID+" of cluster a") {
		t.Errorf("the newest of two clusters: %v", err)
	}
	if m, err := backup.Find(t.Context(), storage, made["a"].ID); err != nil || m.ClusterID != "a" {
		t.Errorf("%+v, %v", m, err)
	}
}
