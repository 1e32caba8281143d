package client

import (
	"math/rand/v2"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func TestSlotRoutesAgreeWithATableOfAllSlots(t *testing.T) {
	const step = shardmap.Slots / 16
	rng := rand.New(rand.NewPCG(1, 2))
	routes := []*route{nil, {}, {}, {}}
	spans, table := newSlotRoutes(), make([]*route, shardmap.Slots)
	for range 300 {
		arc := shardmap.Arc{From: shardmap.Slot(step * rng.IntN(17)), To: shardmap.Slot(step*rng.IntN(17) + rng.IntN(2))}
		kept, given := routes[rng.IntN(len(routes))], routes[rng.IntN(len(routes))]
		next := func(r *route) *route {
			if r == kept {
				return r
			}
			return given
		}
		spans.update(arc, next)
		for s := range shardmap.Slot(shardmap.Slots) {
			if arc.Contains(s) {
				table[s] = next(table[s])
			}
			span := spans[spans.find(s)]
			begins := s == 0 || table[s] != table[s-1]
			if !span.arc.Contains(s) || span.route != table[s] || begins != (span.arc.From == s) {
				t.Fatalf("after an update of %v, slot %d has the wrong span in %v", arc, s, spans)
			}
		}
	}
}
