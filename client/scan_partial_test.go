package client

import (
	"errors"
	"slices"
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/shardmap"
)

// For every subset of shards that fail, at once or after a page, and in every order, each key
// is either returned or in a reported slot, and healthy shards are never reported.
func TestSkipUnavailableAccountsForEveryKey(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	const shards = 4
	bubble(t, func(t *testing.T) {
		m := newModel(t, 3, shards)
		c := m.w.open("n1:7400", WithTimeout(time.Second))
		keys := m.fill(t, c, numbered("k%02d", 60)...)
		for faults := range 2 << shards {
			lost := func(slot shardmap.Slot) bool { return faults>>(int(slot)*shards/shardmap.Slots)&1 == 1 }
			atOnce := faults>>shards == 0
			m.failScans(kverr.Unavailable, func(r *kvv1.ScanRequest, page int) bool {
				return lost(shardmap.Slot(r.GetSlots().GetFrom())) && (atOnce || page > 0 || len(r.GetAfter()) > 0)
			})
			for name, order := range map[string]struct {
				opts []ScanOption
				keys []string
			}{
				"by key":           {nil, keys},
				"a rescue":         {[]ScanOption{Any()}, keys},
				"by slot":          {[]ScanOption{BySlot()}, bySlot(keys)},
				"by slot, reverse": {[]ScanOption{BySlot(), Reverse()}, reversed(bySlot(keys))},
			} {
				var missing []shardmap.Arc
				skip := SkipUnavailable(func(slots shardmap.Arc, _ error) {
					if missing = append(missing, slots); !lost(slots.From) || !lost(slots.To-1) {
						t.Errorf("faults %05b, %s: healthy slots in %v", faults, name, slots)
					}
				})
				got := keysOf(t, c.Scan(within(t, time.Minute), All(), append(order.opts, skip)...))
				want := slices.DeleteFunc(slices.Clone(order.keys), func(key string) bool {
					return !slices.Contains(got, key) &&
						slices.ContainsFunc(missing, func(a shardmap.Arc) bool { return a.Contains(shardmap.SlotOf([]byte(key))) })
				})
				if !slices.Equal(got, want) {
					t.Errorf("faults %05b, %s: got %q, want %q", faults, name, got, want)
				}
			}
		}
	})
}

func TestSkipUnavailableHidesNoOtherError(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m := newModel(t, 3, 2)
		c := m.w.open("n1:7400")
		skip := SkipUnavailable(func(slots shardmap.Arc, cause error) { t.Errorf("skipped %v: %v", slots, cause) })
		for kind, want := range map[kverr.Kind]error{kverr.Denied: ErrDenied, kverr.Unavailable: ErrTimeout} {
			m.failScans(kind, func(*kvv1.ScanRequest, int) bool { return true })
			// The context ends before the client's timeout.
			if _, err := c.Count(within(t, time.Second), All(), skip); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
		}
	})
}

func (m *model) failScans(kind kverr.Kind, when func(r *kvv1.ScanRequest, page int) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.streams.onPage = func(_ *fakeNode, r *kvv1.ScanRequest, page int) error {
		if when(r, page) {
			return wire.StatusFromError(kverr.New(kind, "injected"))
		}
		return nil
	}
}
