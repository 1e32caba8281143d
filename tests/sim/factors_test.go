package sim

import "testing"

// TestFactorChanges runs random scenarios while the replication factor rises and falls.
func TestFactorChanges(t *testing.T) {
	changes := 0
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		plan := newPlan(seed)
		plan.Nodes, plan.Factors = 5, [][]int{{5, 3, 1, 3}, {1, 5, 2, 4}}[seed%2]
		plan.Length += breath // a shard with one replica is down whenever its node is
		changes += runPlan(t, plan).FactorChanges
	})
	summarize(t, "%d scenarios changed the replication factor %d times", runs**repeat, changes)
	if runs > 1 && changes < runs {
		t.Error("too few changes succeeded to prove anything")
	}
}
