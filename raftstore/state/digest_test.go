package state

import (
	"maps"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

// sortedMap is a Reader of a map.
type sortedMap map[string]string

func (m sortedMap) Get(key []byte) ([]byte, bool, error) {
	value, found := m[string(key)]
	return []byte(value), found, nil
}

func (m sortedMap) Scan(from, to []byte, fn func(k, v []byte) error) error {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		if key < string(from) || key >= string(to) {
			continue
		}
		if err := fn([]byte(key), []byte(m[key])); err != nil {
			return err
		}
	}
	return nil
}

func TestVR1_RangesHashEveryKeyOnceAndOwnKeysEachTime(t *testing.T) {
	arc := shardmap.Arc{From: 10, To: 30}
	own := string(appendRequestKey(nil, arc.From, 7))
	shard := sortedMap{own: "page"}
	for slot := arc.From; slot < arc.To; slot += 1 + slot%2 {
		shard[string(DataKey(nil, slot, []byte("key")))] = "value"
		shard[string(DeadlineKey(nil, slot, 5, []byte("key")))] = "1"
	}
	ranges := func(r Reader) (hashes []uint64, keys uint64) {
		for from := shardmap.Slot(0); from < arc.To; {
			d, next, err := SumRange(r, arc, Range{From: from, Bytes: 40})
			if err != nil || next <= from {
				t.Fatalf("the range from slot %d ends at %d: %v", from, next, err)
			}
			hashes, keys, from = append(hashes, d.Hash), keys+d.Keys, next
		}
		return hashes, keys
	}
	before, keys := ranges(shard)
	if len(before) < 4 || keys != uint64(len(shard)) {
		t.Fatalf("%d ranges count %d of %d keys", len(before), keys, len(shard))
	}
	for key := range shard {
		changed := maps.Clone(shard)
		changed[key] = "?" + shard[key][1:]
		after, _ := ranges(changed)
		differing, want := 0, 1
		for i := range before {
			if before[i] != after[i] {
				differing++
			}
		}
		if key == own {
			want = len(before)
		}
		if differing != want {
			t.Errorf("key %x changes %d ranges, want %d", key, differing, want)
		}
	}
}
