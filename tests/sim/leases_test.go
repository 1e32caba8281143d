package sim

import (
	"slices"
	"testing"

	"github.com/ringfort/ringfort/tests/fault"
)

const (
	// hitsPerScenario is the least that scenarios must have on average.
	hitsPerScenario = 20_000
	// allLeaseFaults is the number of scenarios from which every kind of fault must have struck.
	allLeaseFaults = 6
)

// No lease hit is stale while holders and nodes are paused or cut off, clocks drift, leaders change,
// and shards are split, merged and moved.
func TestCacheLeases(t *testing.T) {
	total := newTotal()
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		total.add(runPlan(t, newLeasePlan(seed)))
	})
	summarize(t, "%d scenarios: %d lease hits (%d of absent keys), %d revocations; %d leadership transfers, %d splits, %d merges, %d moves\nfaults %v",
		runs**repeat, total.Cache.Hits, total.Cache.AbsentHits, total.Cache.Revocations,
		total.Transfers, total.Splits, total.Merges, total.Moves, total.Faults)
	if err := total.Cache.Enough(runs * hitsPerScenario); err != nil {
		t.Error(err)
	}
	counts := map[string]int{"hit of an absent key": total.Cache.AbsentHits}
	kinds := []fault.Kind{fault.ClockRate, fault.ClientClockRate}
	if runs >= allLeaseFaults {
		counts["leadership transfer"] = total.Transfers
		counts["split"], counts["merge"], counts["move"] = total.Splits, total.Merges, total.Moves
		kinds = slices.Concat(kinds, holderFaults, leaderFaults, []fault.Kind{fault.Depose})
	}
	for _, k := range kinds {
		counts[string(k)] = total.Faults[k]
	}
	for what, n := range counts {
		if n == 0 {
			t.Errorf("%d scenarios had no %s", runs, what)
		}
	}
}
