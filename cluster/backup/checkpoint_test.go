package backup_test

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/shardmap"
)

// sharded is a ShardedTarget whose puts fail once it has had failAt of them.
type sharded struct {
	joining
	puts   atomic.Int64
	failAt int64
}

var errPutFailed = errors.New("the put failed")

func newSharded() *sharded { return &sharded{joining: joining{newMemory(1)}} }

func (*sharded) Now() time.Time { return time.Now() }

func (*sharded) Shards(context.Context) []shardmap.Arc {
	return []shardmap.Arc{{To: 5000}, {From: 5000, To: 5001}, {From: 5001, To: 11111}, {From: 11111, To: shardmap.Slots}}
}

func (s *sharded) PutBatch(ctx context.Context, pairs []client.KV, expiries []restores.Expiry) []client.WriteResult {
	results := make([]client.WriteResult, len(pairs))
	for i, kv := range pairs {
		if results[i].Err = errPutFailed; s.puts.Add(1) < s.failAt || s.failAt == 0 {
			results[i].Err = s.Put(ctx, kv.Key, kv.Value, expiries[i])
			s.mu.Lock()
			results[i].Version = s.records[kv.Key].GetVersion()
			s.mu.Unlock()
		}
	}
	return results
}

func (s *sharded) Scan(_ context.Context, slots shardmap.Arc, _ ...client.ScanOption) iter.Seq2[client.Item, error] {
	return func(yield func(client.Item, error) bool) {
		for _, r := range s.within(slots) {
			item := client.Item{Key: string(r.GetKey()), Value: r.GetValue(), Version: r.GetVersion()}
			if r.GetExpires() != 0 {
				item.Expires = backup.VersionTime(r.GetExpires())
			}
			if !yield(item, nil) {
				return
			}
		}
	}
}

func (m *memory) within(slots shardmap.Arc) (records []*adminv1.CutRecord) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.records {
		if slots.Contains(shardmap.SlotOf(r.GetKey())) {
			records = append(records, r)
		}
	}
	slices.SortFunc(records, func(a, b *adminv1.CutRecord) int { return compare(a.GetKey(), b.GetKey()) })
	return records
}

type countedGets struct {
	locations.Storage
	gets atomic.Int64
}

func (c *countedGets) Get(ctx context.Context, name string) ([]byte, error) {
	c.gets.Add(1)
	return c.Storage.Get(ctx, name)
}

func TestEachRecordReadsOnlyItsSlots(t *testing.T) {
	rng, storage, m := rand.New(rand.NewPCG(1, 2)), &countedGets{Storage: newObjects()}, newMemory(2)
	m.fill(rng, 2<<20)
	for i := range 50 { // one slot with several packs
		_ = m.Put(t.Context(), "{a}"+string(rune('0'+i)), make([]byte, 8<<10), restores.Expiry{})
	}
	made := create(t, m, storage)
	for _, from := range []shardmap.Slot{0, 1, 4000, 8100, 8192, shardmap.SlotOf([]byte("a")), shardmap.Slots - 200} {
		slots := shardmap.Arc{From: from, To: from + 200}
		storage.gets.Store(0)
		var got []*adminv1.CutRecord
		err := made.EachRecord(t.Context(), storage, nil, slots, func(c *adminv1.CutRecord) error { got = append(got, c); return nil })
		if err != nil || !slices.EqualFunc(got, m.within(slots), func(a, b *adminv1.CutRecord) bool { return bytes.Equal(a.GetKey(), b.GetKey()) }) {
			t.Errorf("%v: %d of %d records, %v", slots, len(got), len(m.within(slots)), err)
		}
		if gets := storage.gets.Load(); len(got) < 50 && gets > 8 {
			t.Errorf("%v: read %d of %d packs", slots, gets, len(made.Packs()))
		}
	}
}

func TestBK7_OnlyIntactBlocksAreSkipped(t *testing.T) {
	storage, m, to := &countedGets{Storage: newObjects()}, newMemory(2), newSharded()
	m.fill(rand.New(rand.NewPCG(1, 2)), 1<<20)
	p, keys := &backup.Past{Manifest: create(t, m, storage).Manifest}, slices.Sorted(maps.Keys(m.records))
	var saved []byte
	attempt := func(source string) (restores.Restored, error) {
		checkpoint := restores.NewCheckpoint(source, saved)
		defer func() { saved = checkpoint.Encode() }()
		to.puts.Store(0)
		storage.gets.Store(0)
		return restores.Restore(t.Context(), p, storage, nil, to, restores.RestoreOptions{Checkpoint: checkpoint, Resumed: true, Progress: func(int) {}})
	}
	resume := func(after, source string, puts int, reads bool) {
		t.Helper()
		done, err := attempt(source)
		if want := (restores.Restored{Records: int64(len(keys)), Present: int64(len(keys) - puts)}); err != nil || done != want || to.puts.Load() != int64(puts) || storage.gets.Load() > 0 != reads {
			t.Errorf("after %s: %+v with %d puts and %d packs, want %+v: %v", after, done, to.puts.Load(), storage.gets.Load(), want, err)
		}
		same(t, to.memory, m)
	}
	to.failAt = 101
	if _, err := attempt("a"); !errors.Is(err, errPutFailed) {
		t.Fatal(err)
	}
	to.failAt = 0
	resume("a failure", "a", len(keys)-100, true)
	resume("success", "a", 0, false)
	delete(to.records, keys[0])
	resume("a delete", "a", 1, true)
	_ = to.Put(t.Context(), keys[1], []byte("other"), restores.Expiry{})
	_ = to.Put(t.Context(), keys[2], m.records[keys[2]].GetValue(), restores.Expiry{Left: time.Hour})
	resume("a new value and a new TTL", "a", 2, true)
	resume("another source", "b", 0, true)
	saved = bytes.Replace(saved, []byte(`"records":1,`), []byte(`"records":9,`), 1)
	resume("damage to the checkpoint", "b", 0, true)
}

// Each attempt meets more changes than the last, and has other rounds.
func TestBK7_ResumedAndSeededRestoresEqualFreshOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, storage, resumed := newLive(t), newObjects(), newSharded()
		at, checkpoint := followedFor(l, storage, 200), restores.NewCheckpoint("", nil)
		base := at(0)
		for i := range 24 {
			p := at(float64(max(0, i-12)) / 12)
			if i < 12 { // from the backup itself on, when few keys have changed
				p.At = base.Time.Add(base.At.Sub(base.Time) * time.Duration(i/2) / 12)
			}
			p.Now = func() time.Time { return base.At }
			run := func(to *sharded, o restores.RestoreOptions, indexBytes int) restores.Restored {
				o.IndexBytes = indexBytes
				done, err := restores.Restore(t.Context(), p, storage, nil, to, o)
				l.must(err)
				done.Present = 0
				return done
			}
			fresh, seeded := newSharded(), newSharded()
			want := run(fresh, restores.RestoreOptions{}, 0)
			_, err := restores.Restore(t.Context(), &backup.Past{Manifest: p.Manifest, Now: p.Now}, storage, nil, seeded, restores.RestoreOptions{})
			l.must(err)
			seeded.puts.Store(0)
			if i%2 == 1 {
				clear(resumed.records)
			}
			for to, o := range map[*sharded]restores.RestoreOptions{resumed: {Checkpoint: checkpoint, Resumed: true}, seeded: {Seeded: true}} {
				if got := run(to, o, []int{0, 0, 10 * restores.IndexEntryBytes}[i%3]); got != want {
					t.Errorf("attempt %d, seeded %t: %+v, want %+v", i, o.Seeded, got, want)
				}
				same(t, to.memory, fresh.memory)
			}
			if i == 0 && seeded.puts.Load() >= want.Records {
				t.Errorf("%d puts for %d keys that were seeded", seeded.puts.Load(), want.Records)
			}
		}
	})
}
