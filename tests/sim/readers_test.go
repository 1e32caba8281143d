package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestRG7_RG8_RG9_ReadersSeeOneStateThroughStalls(t *testing.T) {
	names := []string{soleWriter, seatRace}
	for _, kind := range readerKinds {
		names = append(names, kind.name)
	}
	total := make(map[string]int)
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		outcomes, err := runReaders(t, seed)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			if outcomes[name] == 0 {
				t.Errorf("no %s has finished: %v", name, outcomes)
			}
		}
		addCounts(total, outcomes)
	})
	var lines []string
	for _, outcome := range slices.Sorted(maps.Keys(total)) {
		lines = append(lines, fmt.Sprintf("%6d %s", total[outcome], outcome))
	}
	summarize(t, "%s", strings.Join(lines, "\n"))
	if runs < 6 || t.Failed() { // one scenario can lack a rare outcome
		return
	}
	demanded := []string{"splits", "merges", "moves", expiredSnapshot, expiredGet}
	for _, name := range names {
		demanded = append(demanded, name+besideStall, name+besideRestart)
	}
	for _, outcome := range demanded {
		if total[outcome] < runs/2 {
			t.Errorf("%d scenarios had only %d of %q", runs, total[outcome], outcome)
		}
	}
}

func TestTheLedgersRefuseStatesThatDidNotExist(t *testing.T) {
	first, second := &ledger{prefix: "a/"}, &ledger{prefix: "b/"}
	first.record(map[string]string{"a/0/0": "old"}, 0, 0)
	first.record(map[string]string{"a/1/0": "new", "a/1/1": "new"}, 10, 20)
	second.record(map[string]string{"b/0/0": "old"}, 0, 0)
	second.record(map[string]string{"b/0/0": "new"}, 30, 40)
	b := &books{ledgers: []*ledger{first, second}}
	has := keyFact
	always := ticks{0, 50}
	for i, c := range []struct {
		facts   []fact
		within  ticks
		existed bool
	}{
		{[]fact{has("a/0/0", "old"), has("b/0/0", "old"), countFact("a/", 1), listFact("a/", []string{"a/0/"})}, always, true},
		{[]fact{has("a/1/0", "new"), has("b/0/0", "old"), rangeFact("a/0/", "a/1/", nil)}, always, true},
		{[]fact{has("a/0/0", "old"), has("a/1/0", "new")}, always, false},
		{[]fact{has("a/0/0", "old"), has("b/0/0", "new")}, always, false},
		{[]fact{has("a/0/0", "old"), countFact("a/", 2)}, always, false},
		{[]fact{has("a/0/0", "old"), listFact("a/", []string{"a/1/"})}, always, false},
		{[]fact{has("a/1/0", "new"), has("a/0/0", ""), namesFact("a/", []string{"a/1/1", "a/1/0"})}, always, true},
		{[]fact{namesFact("a/", []string{"a/1/0"})}, always, false},
		{[]fact{has("b/0/0", "")}, always, false},
		{[]fact{rangeFact("a/", "b/", nil)}, always, false},
		{[]fact{has("a/0/0", "old")}, ticks{21, 50}, false},
		{[]fact{has("a/1/0", "new")}, ticks{0, 9}, false},
	} {
		if got := b.existed(c.facts, c.within); got != c.existed {
			t.Errorf("case %d: got %t", i, got)
		}
	}
}
