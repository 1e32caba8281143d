package sim

import (
	"flag"
	"fmt"
	"slices"
	"testing"
)

var (
	leaderLeaseScenarios = flag.Int("sim.leaderleases", 1, "scenarios with leader leases to run")
	minLeasedReads       = flag.Int("sim.leasedreads", 1, "run further scenarios until so many reads were served under a leader lease")
)

// No read under a leader lease is stale while nodes are delayed, cut off or replaced, clocks drift, the
// setting changes, and shards are split, merged and moved.
func TestLeaderLeases(t *testing.T) {
	total, runs := newTotal(), 0
	for ; runs < *leaderLeaseScenarios || total.LeasedReads < *minLeasedReads; runs++ {
		seed := *firstSeed + uint64(runs)
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				total.add(runPlan(t, newLeaderLeasePlan(seed), fmt.Sprintf("-run TestLeaderLeases -sim.seed %d -count 20", seed)))
			})
		})
		if total.LeasedReads == 0 {
			t.Fatal("no read was served under a lease")
		}
	}
	counts := map[string]int{
		"leased reads": total.LeasedReads, "leased reads of deposed leaders": total.DeposedLeasedReads, "setting changes": total.SettingChanges,
		"leadership transfers": total.Transfers, "splits": total.Splits, "merges": total.Merges, "moves": total.Moves,
	}
	for _, k := range slices.Concat(leaderLeaseFaults...) {
		counts[string(k)] = total.Faults[k]
	}
	t.Logf("%d scenarios: %v", runs, counts)
	for what, n := range counts {
		if n == 0 && runs >= 2*allLeaseFaults {
			t.Errorf("%d scenarios had no %s", runs, what)
		}
	}
}
