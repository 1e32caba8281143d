package keycount

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/shardmap"
)

var everySlot = []shardmap.Arc{{To: shardmap.Slots}}

// store has keys in the order of a scan. Every fourth has a TTL of a minute.
type store struct {
	keys    []storedKey
	read    int
	latency time.Duration
	failure error
}

type storedKey struct {
	Key
	slot shardmap.Slot
}

func (s *store) add(prefix string, n int) {
	for i := range n {
		key := Key{Name: prefix + strconv.Itoa(i)}
		if i%4 == 0 {
			key.TTL = time.Minute
		}
		s.keys = append(s.keys, storedKey{key, shardmap.SlotOf([]byte(key.Name))})
	}
	slices.SortFunc(s.keys, func(a, b storedKey) int { return cmp.Or(cmp.Compare(a.slot, b.slot), cmp.Compare(a.Name, b.Name)) })
}

func (s *store) scan(_ context.Context, slots shardmap.Arc, after string, limit int) iter.Seq2[Key, error] {
	return func(yield func(Key, error) bool) {
		if time.Sleep(s.latency); s.failure != nil {
			yield(Key{}, s.failure)
			return
		}
		for _, key := range s.keys {
			if limit > 0 && slots.Contains(key.slot) && key.Name > after {
				if s.read, limit = s.read+1, limit-1; !yield(key.Key, nil) {
					return
				}
			}
		}
	}
}

// step asks as a busy client would, and checks that this costs one step.
func (s *store) step(t *testing.T, e *Estimator, slots []shardmap.Arc) (latest Estimate) {
	t.Helper()
	time.Sleep(minPause)
	s.read = 0
	for range 20 {
		all, _ := e.Estimate(t.Context(), slots, s.scan)
		latest = all[0]
		time.Sleep(minPause / 40)
	}
	if s.read > stepKeys {
		t.Errorf("%d keys were read", s.read)
	}
	return latest
}

func TestALargeKeyspaceIsEstimatedAtOnceAndCountedInSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			e Estimator
			s store
		)
		const keys = 5 * stepKeys / 2
		s.add("key", keys)
		if got := s.step(t, &e, everySlot); got.Keys < keys*0.9 || got.Keys > keys*1.1 || got.Expiring < keys*0.2 || got.Expiring > keys*0.3 {
			t.Errorf("the first estimate is %+v", got)
		}
		s.step(t, &e, everySlot)
		for range 2 {
			if got, want := s.step(t, &e, everySlot), (Estimate{keys, keys / 4, time.Minute}); got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
		}
		s.keys = nil
		if got := s.step(t, &e, everySlot); got != (Estimate{}) {
			t.Errorf("without keys, the estimate is %+v", got)
		}
	})
}

func TestACrowdedSlotIsNotTakenForTypical(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			e Estimator
			s store
		)
		s.add("{b}", 3*stepKeys/2)
		s.add("{foo}", stepKeys)
		for i, want := range []uint64{stepKeys, 2 * stepKeys, 5 * stepKeys / 2, 5 * stepKeys / 2} {
			if got := s.step(t, &e, everySlot); got.Keys != want {
				t.Errorf("step %d: got %d keys, want %d", i+1, got.Keys, want)
			}
		}
		// The sweep is inside a slot that its node no longer leads.
		s.keys = nil
		s.add("{a}", 7)
		if got := s.step(t, &e, []shardmap.Arc{{From: 15000, To: shardmap.Slots}}); got.Keys != 7 {
			t.Errorf("got %d keys, want 7", got.Keys)
		}
	})
}

func TestSlowOrFailingScansDelayNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e Estimator
		s := store{failure: errors.New("no replica")}
		s.add("key", 8)
		if got, known := e.Estimate(t.Context(), everySlot, s.scan); known {
			t.Errorf("got %+v although nothing was counted", got)
		}
		s.failure = nil
		s.step(t, &e, everySlot)

		time.Sleep(minPause)
		s.failure, s.latency = errors.New("timeout"), time.Second
		began := time.Now()
		for range 3 {
			if got, _ := e.Estimate(t.Context(), everySlot, s.scan); got[0].Keys != 8 || time.Since(began) != maxWait {
				t.Errorf("got %+v after %v", got, time.Since(began))
			}
		}
		e.Wait()
		s.failure, s.latency = nil, 0
		if s.step(t, &e, everySlot); s.read > 0 {
			t.Error("the pause does not grow with the duration of a step")
		}
	})
}
