package load

import (
	"fmt"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func TestWhereTheLoadIsDivided(t *testing.T) {
	ring := shardmap.Arc{To: shardmap.Slots}
	const slotOfA, slotOfB = 15495, 3300
	spread := func(i int) string { return fmt.Sprint("k", i) }
	of := func(keys string) func(int) string {
		return func(i int) string { return string(keys[i%len(keys)]) }
	}
	for name, tc := range map[string]struct {
		served   int
		key      func(i int) string
		arc      shardmap.Arc
		from, to shardmap.Slot
	}{
		"spread":                  {20_000, spread, ring, 6700, 9700}, // two standard deviations of so many samples
		"half of it given away":   {20_000, spread, shardmap.Arc{To: 8192}, 3000, 5200},
		"too few to tell":         {1000, spread, ring, 0, 0},
		"two keys":                {20_000, of("ab"), ring, slotOfA, slotOfA},
		"one key":                 {20_000, of("b"), ring, 0, 0},
		"nearly all one key":      {20_000, of("abbbbbbbbbbbbbbb"), ring, 0, 0},
		"the other is given away": {20_000, of("ab"), shardmap.Arc{To: slotOfB + 1}, 0, 0},
	} {
		var s Sampler
		for done, n := 0, 0; done < tc.served; done, n = done+n, (n+37)%200 {
			s.Add(2, n, func(i int) []byte { return []byte(tc.key(done + i)) })
		}
		if got := s.Middle(tc.arc); got < tc.from || got > tc.to {
			t.Errorf("%s: slot %d, want %d to %d", name, got, tc.from, tc.to)
		}
	}
}
