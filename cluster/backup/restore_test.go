package backup_test

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/recording"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/shardmap"
)

// writeOnce is a target that fails the second call for a key.
type writeOnce struct {
	*memory
	touched sync.Map
}

func (w *writeOnce) touch(key string) error {
	if _, again := w.touched.LoadOrStore(key, true); again {
		return errors.New("written twice")
	}
	return nil
}

func (w *writeOnce) Put(ctx context.Context, key string, value []byte, expiry restores.Expiry) error {
	return errors.Join(w.touch(key), w.memory.Put(ctx, key, value, expiry))
}

func (w *writeOnce) Delete(_ context.Context, key string) error { return w.touch(key) }

// followedFor backs l up, follows n random writes, and returns a function that finds a time among them.
func followedFor(l *live, storage locations.Storage, n int) (at func(fraction float64) *backup.Past) {
	l.write(100)
	end := l.follow(storage, recording.FollowOptions{})
	l.write(100)
	began := time.Now()
	l.write(n)
	took := time.Since(began)
	l.write(100)
	l.must(end())
	m, err := backup.Find(l.t.Context(), storage, "")
	l.must(err)
	return func(fraction float64) *backup.Past {
		p, err := backup.FindPast(l.t.Context(), storage, m, began.Add(time.Duration(fraction*float64(took))).Truncate(time.Microsecond))
		l.must(err)
		return p
	}
}

// Random prefixes, slots, times and index limits: exactly the selected keys are written and counted.
func TestSelectedKeysAreWrittenOnceWithTheirFinalValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, storage := newLive(t), newObjects()
		at, compared := followedFor(l, storage, 400), 0
		for range 100 {
			p, prefix := at(l.rng.Float64()), []string{"", "k", "k1", "k22"}[l.rng.IntN(4)]
			slots := shardmap.Arc{From: shardmap.Slot(l.rng.IntN(8000)), To: shardmap.Slot(shardmap.Slots - l.rng.IntN(8000))}
			want := l.state(p.At)
			maps.DeleteFunc(want, func(key string, _ change) bool {
				return !strings.HasPrefix(key, prefix) || !slots.Contains(shardmap.SlotOf([]byte(key)))
			})
			got := &writeOnce{memory: newMemory(1)}
			o := restores.RestoreOptions{Only: restores.Selection{Prefix: []byte(prefix), Slots: slots}, IndexBytes: 1 + l.rng.IntN(40*restores.IndexEntryBytes)}
			done, err := restores.Restore(t.Context(), p, storage, nil, got, o)
			l.must(err)
			if len(got.records) != len(want) || int(done.Records) != len(want) {
				t.Fatalf("%q in %v: %d keys, reported as %d; want %d", prefix, slots, len(got.records), done.Records, len(want))
			}
			for key, w := range want {
				if g := got.records[key]; string(g.GetValue()) != w.value || (g.GetExpires() == 0) != w.expires.IsZero() {
					t.Fatalf("%s is %v, want %+v", key, g, w)
				}
				compared++
			}
		}
		if compared < 500 {
			t.Errorf("only %d keys were compared", compared)
		}
	})
}

// A restore of the latest state that is resumed meets more changes than the first attempt did.
func TestAResumedRestoreRemovesWhatWasDeletedSince(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, storage, resumed := newLive(t), newObjects(), newMemory(1)
		at := followedFor(l, storage, 400)
		for i := range 10 {
			fresh := newMemory(1)
			for _, to := range []*memory{fresh, resumed} {
				_, err := restores.Restore(t.Context(), at(float64(i)/10), storage, nil, to, restores.RestoreOptions{})
				l.must(err)
			}
			same(t, resumed, fresh)
		}
	})
}

func TestSlotsAreRestoredDespiteDamageElsewhere(t *testing.T) {
	storage, m := newObjects(), newMemory(2)
	m.fill(rand.New(rand.NewPCG(1, 2)), 100<<10)
	p := &backup.Past{Manifest: create(t, m, storage).Manifest}
	if err := storage.Delete(t.Context(), p.Ranges[1].Packs[0].Name()); err != nil {
		t.Fatal(err)
	}
	only := restores.Selection{Slots: shardmap.Arc{To: shardmap.Slots / 2}}
	if done, err := restores.Restore(t.Context(), p, storage, nil, newMemory(1), restores.RestoreOptions{Only: only}); err != nil || done.Records == 0 {
		t.Errorf("the intact slots: %+v, %v", done, err)
	}
	only.Slots.To++
	done, err := restores.Restore(t.Context(), p, storage, nil, newMemory(1), restores.RestoreOptions{Only: only})
	if _, damaged := errors.AsType[*locations.DamagedError](err); !damaged || done.Records > 0 {
		t.Errorf("one slot more: %+v, %v", done, err)
	}
}

func TestVersionsAheadOfTheClockAreReported(t *testing.T) {
	for _, lead := range []time.Duration{0, time.Hour} {
		inWorld(t, 1, func(w *world) {
			w.cluster.lead = lead
			w.follow(writing.Options{})
			w.write(1)
			at := time.Now()
			w.write(1)
			w.must(w.stop())
			for at, want := range map[time.Time]time.Duration{at: lead, backup.Latest: 0} {
				p, err := w.find(at)
				w.must(err)
				if got, _ := p.Lead(); got > want || got < want/2 {
					w.Errorf("at %s: a lead of %s, want about %s", at, got, want)
				}
			}
		})
	}
}
