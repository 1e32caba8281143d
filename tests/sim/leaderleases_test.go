package sim

import (
	"slices"
	"testing"
)

// No read under a leader lease is stale while nodes are delayed, cut off or replaced, clocks drift, the
// setting changes, and shards are split, merged and moved.
func TestLeaderLeases(t *testing.T) {
	total := newTotal()
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		total.add(runPlan(t, newLeaderLeasePlan(seed)))
	})
	if total.LeasedReads == 0 {
		t.Fatal("no read was served under a lease")
	}
	counts := map[string]int{
		"leased reads": total.LeasedReads, "leased reads of deposed leaders": total.DeposedLeasedReads, "setting changes": total.SettingChanges,
		"leadership transfers": total.Transfers, "splits": total.Splits, "merges": total.Merges, "moves": total.Moves,
	}
	for _, k := range slices.Concat(leaderLeaseFaults...) {
		counts[string(k)] = total.Faults[k]
	}
	summarize(t, "%d scenarios: %v", runs, counts)
	for what, n := range counts {
		if n == 0 && runs >= 2*allLeaseFaults {
			t.Errorf("%d scenarios had no %s", runs, what)
		}
	}
}
