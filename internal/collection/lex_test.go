package collection

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

func TestLexRangesWorkWhereNamesAscendWithScores(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 3))
	var ascending, equal stored
	for i, score := 0, -20; i < 100; i += 2 {
		score += random.IntN(3)
		ascending.run(t, parse(fmt.Sprintf("zadd %d %02d", score, i)))
		equal.run(t, parse(fmt.Sprintf("zadd 0 %02d", i)))
	}
	limit := func() string { return fmt.Sprintf("%c%02d", "(["[random.IntN(2)], random.IntN(100)) }
	for range 500 {
		cmd := parse(fmt.Sprintf("zrangebylex %s %s", limit(), limit()))
		cmd.Rules = Rules5
		got, _, _ := ascending.run(t, cmd)
		want, _, _ := equal.run(t, cmd)
		if string(got.Encode()) != string(want.Encode()) {
			t.Fatalf("%s: got %q, want %q", cmd.Args, got.Encode(), want.Encode())
		}
	}
}

func TestCO1_OldEntriesRemoveLexRangesByTheLowestScore(t *testing.T) {
	for rules, want := range map[Rules]int64{Rules4: 2, Rules5: 1} {
		var s stored
		s.run(t, parse("zadd 1 ant 2 bee 3 cat"))
		cmd := parse("zremrangebylex [c +")
		cmd.Rules = rules
		if got, _, _ := s.run(t, cmd); got.Int != want {
			t.Errorf("rules %d remove %d members, want %d", rules, got.Int, want)
		}
	}
}
