package collection

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/internal/testing/testtier"
)

func (s *stored) drawNames(t *testing.T, n, seed int) (names []string) {
	cmd := parse(fmt.Sprint("hrandfield ", n))
	cmd.Rules, cmd.Seed = Rules5, uint64(seed)
	reply, _, _ := s.run(t, cmd)
	for _, item := range reply.Items {
		names = append(names, string(item.Text))
	}
	slices.Sort(names)
	return names
}

func TestRandomElementsAreEquallyLikely(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	const size, mean = 200, 100
	s := filled(t, Hash, size)
	for _, n := range []int{1, 5, -5, 50, -400} {
		counts := make(map[string]int)
		for seed := range size * mean / max(n, -n) {
			for _, name := range s.drawNames(t, n, seed) {
				counts[name]++
			}
		}
		all := slices.Sorted(maps.Values(counts))
		t.Logf("samples of %d: %d fields, drawn %d to %d times", n, len(all), all[0], all[len(all)-1])
		if len(all) != size || all[0] < 60 || all[size-1] > 140 { // four standard deviations
			t.Fail()
		}
	}
}

func TestTheElementsOfASampleAreIndependentAndDistinct(t *testing.T) {
	s := filled(t, Hash, 200)
	for _, n := range []int{5, 50} {
		seen := make(map[string]bool)
		for seed := range 300 {
			names := slices.Compact(s.drawNames(t, n, seed))
			if len(names) != n || seen[fmt.Sprint(names)] {
				t.Fatalf("sample %d is too short or not new: %v", seed, names)
			}
			seen[fmt.Sprint(names)] = true
		}
	}
}

func TestSamplingEndsWhenDigestsAreCrowded(t *testing.T) {
	var s stored
	for i := 0; s.head.Count < 100; i++ {
		if name := fmt.Sprint(i); digest([]byte(name))[0] == 0 {
			s.run(t, parse("hset "+name+" v"))
		}
	}
	for seed := range 50 {
		if names := slices.Compact(s.drawNames(t, 4, seed)); len(names) != 4 {
			t.Fatalf("got %v", names)
		}
	}
}
