package holds

import (
	"math/bits"
	"slices"

	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/shardmap"
)

// The weight of a request is about the steps of looking up a key in it, plus its memory.
const (
	minWeight      = 4
	maxWeight      = maxUserWeight / 4
	bytesPerWeight = 16 << 10
	// rangeOverhead is about the memory of a range or a key without its bytes.
	rangeOverhead = 128
)

// Request is a request for a hold, prepared for a queue of turns, a Usage and a Table.
type Request struct {
	// Usual chooses the lane of the budget.
	Usual Usual
	// Placement is the hold's name for Table.Charge. It may be empty.
	Placement string
	// DelaysExpiration makes the hold count for Table.ExpirationDelay, unless the holder only reads.
	DelaysExpiration bool

	user   string
	id     uint64
	all    []keyrange.Range
	ranges keyrange.Set
	weight int

	writes [][]byte // stored keys
}

// NewRequest borrows the ranges, which are in one database. id is 0 if the holder only reads.
func NewRequest(user string, id uint64, ranges []keyrange.Range) *Request {
	r := &Request{user: user, id: id, all: ranges, ranges: keyrange.NewSet(ranges)}
	depth := r.ranges.Depth(keyrange.FewRanges + 1)
	if depth > keyrange.FewRanges { // without slots, a lookup ends at the first of them
		unsliced := slices.Clone(ranges)
		for i := range unsliced {
			unsliced[i].Slots = shardmap.Arc{To: shardmap.Slots}
		}
		r.ranges, depth = keyrange.NewSet(unsliced), 1
	}
	bytes := 0
	for _, keys := range ranges {
		bytes += rangeOverhead + len(keys.From) + len(keys.To)
	}
	steps := bits.Len(uint(len(ranges))) + depth
	r.weight = min(max(steps, minWeight)+bytes/bytesPerWeight, maxWeight)
	return r
}

// SetWrites borrows the keys that the holder expects to write. The request must have a range.
func (r *Request) SetWrites(keys [][]byte) {
	bytes := 0
	for _, key := range keys {
		r.writes = append(r.writes, r.all[0].Database.Store(key))
		bytes += rangeOverhead + len(key)
	}
	r.weight = min(r.weight+bytes/bytesPerWeight, maxWeight)
}

func (r *Request) slots() []shardmap.Arc {
	all := make([]shardmap.Arc, len(r.all))
	for i, keys := range r.all {
		all[i] = keys.Slots
	}
	return keyrange.Union(all)
}

// Line returns the user, because only the holds of one user take turns.
func (r *Request) Line() string { return r.user }

// Weight returns what the request counts toward the limits of a queue.
func (r *Request) Weight() int { return r.weight }

// IsRivalOf reports whether one of two holders writes what the other reads. If they held their ranges
// together, they would still conflict. Both requests must have a range.
func (r *Request) IsRivalOf(other *Request) bool { return r.disturbs(other) || other.disturbs(r) }

// disturbs reports whether the holder's commit would probably change what another holder reads.
func (r *Request) disturbs(other *Request) bool {
	if r.id == 0 {
		return false
	}
	return slices.ContainsFunc(r.writes, func(key []byte) bool {
		_, found := other.ranges.Find(key)
		return found
	})
}
