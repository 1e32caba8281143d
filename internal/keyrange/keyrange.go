package keyrange

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

// FewRanges bounds the Empty comparisons of a transaction.
const FewRanges = 64

// MaxHoldWrites bounds the keys that a request for a hold names as its expected writes.
const MaxHoldWrites = 1024

// Range is the keys of a database that are in [From, To) and in some slots. An empty To has no bound.
type Range struct {
	Database database.Number
	From, To string
	Slots    shardmap.Arc
}

// TagSlot returns the slot of all keys within the bounds, if they share a hash tag.
func (r Range) TagSlot() (shardmap.Slot, bool) {
	before, rest, _ := strings.Cut(r.From, "{")
	tag, _, closed := strings.Cut(rest, "}")
	prefix := before + "{" + tag + "}"
	return shardmap.SlotOf([]byte(prefix)), closed && tag != "" && r.To != "" && r.To <= database.PrefixEnd(prefix)
}

// Contains reports whether a stored key is in the range.
func (r Range) Contains(stored []byte) bool {
	key, ok := r.Database.Load(stored)
	return ok && string(key) >= r.From && (r.To == "" || string(key) < r.To) && r.Slots.Contains(shardmap.SlotOf(stored))
}

// Overlaps reports whether two ranges of one database may have a common key.
func (r Range) Overlaps(other Range) bool {
	return r.Database == other.Database && r.Slots.Overlaps(other.Slots) &&
		(r.To == "" || other.From < r.To) && (other.To == "" || r.From < other.To)
}

// InSlots returns the part of the range in some slots, or false if there is none.
func (r Range) InSlots(slots shardmap.Arc) (Range, bool) {
	r.Slots = shardmap.Arc{From: max(r.Slots.From, slots.From), To: min(r.Slots.To, slots.To)}
	return r, r.Slots.Valid()
}

// Stored returns the bounds of the range's stored keys.
func (r Range) Stored() []database.Range {
	return r.Database.StoreRange(database.Range{From: r.From, To: r.To})
}

// Covers reports whether the range has all keys of another one.
func (r Range) Covers(other Range) bool {
	return r.Database == other.Database && r.From <= other.From && LaterEnd(r.To, other.To) == r.To &&
		r.Slots.From <= other.Slots.From && other.Slots.To <= r.Slots.To
}

// Union sorts slot ranges in place, and joins those that overlap or touch.
func Union(slots []shardmap.Arc) []shardmap.Arc {
	slices.SortFunc(slots, func(a, b shardmap.Arc) int { return cmp.Compare(a.From, b.From) })
	joined := slots[:0]
	for _, arc := range slots {
		if last := len(joined) - 1; last >= 0 && arc.From <= joined[last].To {
			joined[last].To = max(joined[last].To, arc.To)
		} else {
			joined = append(joined, arc)
		}
	}
	return joined
}
