package keyrange

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

func TestASetAgreesWithItsRanges(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	text := func() (s string) {
		for range rng.IntN(4) {
			s += []string{"\x00", "a", "b", "\xff", string(database.Number(1).Store([]byte("a")))}[rng.IntN(5)]
		}
		return s
	}
	for range 2000 {
		ranges := make([]Range, rng.IntN(20))
		for i := range ranges {
			a, b := text(), text()
			if b != "" && b < a {
				a, b = b, a
			}
			ranges[i] = Range{Database: database.Number(rng.IntN(2)), From: a, To: b, Slots: shardmap.Arc{To: shardmap.Slots >> rng.IntN(2)}}
		}
		some, others := ranges[:len(ranges)/4], ranges[len(ranges)/4:len(ranges)/2]
		overlapsOthers := func(r Range) bool { return slices.ContainsFunc(others, r.Overlaps) }
		if got := NewSet(some).Overlaps(NewSet(others)); got != slices.ContainsFunc(some, overlapsOthers) {
			t.Fatalf("%#v and %#v: %t", some, others, got)
		}
		set, key := NewSet(ranges), database.Number(rng.IntN(2)).Store([]byte(text()+"a"))
		spanning := slices.Collect(set.Spanning(key))
		for i, r := range ranges {
			if r.Contains(key) && !slices.Contains(spanning, i) {
				t.Fatalf("%q is not found in %#v", key, r)
			}
		}
		if _, found := set.Find(key); found != slices.ContainsFunc(ranges, func(r Range) bool { return r.Contains(key) }) {
			t.Fatalf("%q in %#v: %t", key, ranges, found)
		}
	}
}
