package history

import (
	"sort"

	"github.com/ringfort/ringfort/shardmap"
)

// Floors returns the Floor of each span's slots at its last version, in one pass over the files. The
// spans must be in slot order, and should not overlap.
func (s *Store) Floors(wanted []Span) []uint64 {
	have := make([][]Span, len(wanted))
	for _, span := range s.spans(shardmap.Arc{To: shardmap.Slots}) {
		first := sort.Search(len(wanted), func(i int) bool { return wanted[i].Slots.To > span.Slots.From })
		for i := first; i < len(wanted) && wanted[i].Slots.From < span.Slots.To; i++ {
			have[i] = append(have[i], span)
		}
	}
	floors := make([]uint64, len(wanted))
	for i, want := range wanted {
		for _, gap := range newestGaps(have[i], want.Slots, want.UpTo) {
			floors[i] = max(floors[i], gap.UpTo)
		}
	}
	return floors
}
