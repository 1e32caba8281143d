package state

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// TestAnswersAreASortedMap drives answers and a plain map through the same
// steps. Numbers come from a range in which runs split, empty and meet.
func TestAnswersAreASortedMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s answers
		expected := make(map[uint64]uint64)
		var version uint64
		number := rapid.Uint64Range(1, 1000)
		t.Repeat(map[string]func(*rapid.T){
			"insert": func(t *rapid.T) {
				n := number.Draw(t, "number")
				step := rapid.SampledFrom([]int{-3, 1, 7}).Draw(t, "step")
				for i := range rapid.IntRange(1, 300).Draw(t, "many") {
					n := n + uint64(i*step)
					if _, ok := expected[n]; ok || n == 0 || n > 1<<60 {
						continue
					}
					version++
					expected[n] = version
					s.insert(answer{number: n, version: version})
				}
			},
			"remove": func(t *rapid.T) {
				n := number.Draw(t, "number")
				for range rapid.IntRange(1, 200).Draw(t, "many") {
					a, ok := s.remove(n)
					if v, held := expected[n]; held != ok || a.version != v {
						t.Fatalf("remove(%d) gave version %d, %t; want %d, %t", n, a.version, ok, v, held)
					}
					delete(expected, n)
					n++
				}
			},
			"pop": func(t *rapid.T) {
				limit := number.Draw(t, "limit") / 2
				for _, lowest := range slices.Sorted(maps.Keys(expected)) {
					a, ok := s.popBelow(limit)
					if ok != (lowest < limit) || ok && (a.number != lowest || a.version != expected[lowest]) {
						t.Fatalf("popBelow(%d) gave %d, %t; the lowest is %d", limit, a.number, ok, lowest)
					}
					if !ok {
						return
					}
					delete(expected, lowest)
				}
			},
			"": func(t *rapid.T) { checkAnswers(t, &s, expected) },
		})
	})
}

func checkAnswers(t *rapid.T, s *answers, expected map[uint64]uint64) {
	if s.count != len(expected) {
		t.Fatalf("count is %d, want %d", s.count, len(expected))
	}
	var all []answer
	for _, r := range s.runs {
		if len(r) == 0 || len(r) > maxRun {
			t.Fatalf("run of %d", len(r))
		}
		all = append(all, r...)
	}
	if len(all) != len(expected) {
		t.Fatalf("%d answers, want %d", len(all), len(expected))
	}
	for i, n := range slices.Sorted(maps.Keys(expected)) {
		if all[i].number != n || all[i].version != expected[n] {
			t.Fatalf("answer %d is %+v, want number %d, version %d", i, all[i], n, expected[n])
		}
	}
	for n := rapid.Uint64Max(10).Draw(t, "probe"); n < 2000; n += 37 {
		want, held := expected[n]
		if a, ok := s.find(n); ok != held || ok && a.version != want {
			t.Fatalf("find(%d) gave version %d, %t; want %d, %t", n, a.version, ok, want, held)
		}
	}
}

func TestOnlyARunOfOneAnswerIsKeptForReuse(t *testing.T) {
	var s answers
	for _, batch := range []uint64{1, maxRun, 1} {
		for number := range batch {
			s.insert(answer{number: number})
		}
		for range batch {
			s.popBelow(batch)
		}
		if kept := s.spare != nil; kept != (batch == 1) {
			t.Errorf("after a batch of %d: kept is %t", batch, kept)
		}
	}
}
