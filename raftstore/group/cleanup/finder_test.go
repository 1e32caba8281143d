package cleanup

import (
	"testing"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/collection/collectiontest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// tombstoneStore counts the deleted records that walks pass, which is what they cost in Pebble.
type tombstoneStore struct {
	collectiontest.Store
	deleted map[string]bool
	passed  int
}

func (s *tombstoneStore) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	return s.Store.Walk(from, to, reverse, func(key, value []byte) bool {
		if s.deleted[string(key)] {
			s.passed++
			return true
		}
		return visit(key, value)
	})
}

func TestMarkersAreFoundWhenDueWithoutPassingEarlierOnes(t *testing.T) {
	const markers = 100
	key := []byte("jobs")
	markerAt := func(due uint64) string {
		prefix, _ := state.MarkerSpan(shardmap.SlotOf(key), due)
		id := collection.NewID(due, 0)
		return string(append(prefix, id[:]...))
	}
	store := &tombstoneStore{Store: collectiontest.Store{}, deleted: map[string]bool{}}
	f := finder{store: store}
	for due := uint64(1); due <= markers; due++ {
		store.Store[markerAt(due)] = append([]byte{byte(len(key))}, key...)
		f.note(shardmap.SlotOf(key), due)
	}
	for now := uint64(1); now <= markers; now++ {
		ops, err := f.next(Shard{Slots: shardmap.Arc{To: shardmap.Slots}, Time: now})
		if err != nil || len(ops) != 1 || ops[0].Deadline != now {
			t.Fatalf("at time %d: got %+v, %v; want only the marker of that time", now, ops, err)
		}
		store.deleted[markerAt(now)] = true
	}
	if store.passed > 0 {
		t.Errorf("the walks passed %d tombstones", store.passed)
	}
}
