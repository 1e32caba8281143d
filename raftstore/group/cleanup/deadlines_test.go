package cleanup

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

func takeMany(d *deadlines, now uint64, limit int) (slots []dueSlot) {
	for range limit {
		if s, ok := d.take(now); ok {
			slots = append(slots, s)
		}
	}
	return slots
}

// The earliest deadline of each slot is all that counts, and no slot is forgotten.
func TestDeadlinesAreTakenInTheirOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var d deadlines
		want := make(map[shardmap.Slot]uint64)
		for range rapid.IntRange(0, 200).Draw(t, "steps") {
			slot := shardmap.Slot(rapid.IntRange(0, 9).Draw(t, "slot"))
			at := rapid.Uint64Range(1, 50).Draw(t, "deadline")
			if rapid.IntRange(0, 3).Draw(t, "take") > 0 {
				d.note(slot, at)
				if old, ok := want[slot]; !ok || at < old {
					want[slot] = at
				}
				continue
			}
			last := uint64(0)
			for _, s := range takeMany(&d, at, rapid.IntRange(1, 5).Draw(t, "limit")) {
				if s.due > at || s.due < last || want[s.slot] != s.due {
					t.Fatalf("took %+v at %d after %d, want %v", s, at, last, want)
				}
				last = s.due
				delete(want, s.slot)
			}
			if len(d.byTime) > 2*len(d.at)+16 {
				t.Fatalf("%d items for %d slots", len(d.byTime), len(d.at))
			}
		}
		for _, s := range takeMany(&d, 50, 100) {
			if want[s.slot] != s.due {
				t.Fatalf("%+v, want %v", s, want)
			}
			delete(want, s.slot)
		}
		if len(want) != 0 {
			t.Fatalf("forgotten: %v", want)
		}
	})
}

// Entries share times and versions, and a sweep tells only the times of those that it leaves.
func TestACanceledDeadlineDelaysNoOther(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var d deadlines
		var index []state.CanceledDeadline
		var version uint64
		for now := range uint64(100) {
			switch rapid.IntRange(0, 3).Draw(t, "step") {
			case 0, 1:
				version += rapid.Uint64Range(0, 1).Draw(t, "new version")
				slot := shardmap.Slot(rapid.IntRange(0, 1).Draw(t, "slot"))
				entry := state.CanceledDeadline{Slot: slot, Time: now + rapid.Uint64Range(1, 12).Draw(t, "TTL"), Version: version}
				index = append(index, entry)
				d.noteWrite(slot, entry.Time, version)
			case 2:
				if len(index) > 0 {
					i := rapid.IntRange(0, len(index)-1).Draw(t, "canceled")
					d.cancel(index[i])
					index = slices.Delete(index, i, i+1)
				}
			}
			for _, taken := range takeMany(&d, now, 2) {
				index = slices.DeleteFunc(index, func(e state.CanceledDeadline) bool { return e.Slot == taken.slot && e.Time <= now })
				for _, e := range index {
					if e.Slot == taken.slot {
						d.note(e.Slot, e.Time)
					}
				}
			}
			for _, e := range index {
				if e.Time <= now || !d.has(e.Slot) {
					t.Fatalf("%+v is forgotten at %d", e, now)
				}
			}
		}
	})
}
