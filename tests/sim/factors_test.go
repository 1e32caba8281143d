package sim

import (
	"fmt"
	"testing"
)

// TestFactorChanges runs random scenarios while the replication factor rises and falls: one for
// every fifty of TestRandomScenarios.
func TestFactorChanges(t *testing.T) {
	runs, changes := (*scenarios+49)/50, 0
	for i := range runs {
		seed := *firstSeed + uint64(i)
		for range *repeat {
			t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					plan := newPlan(seed)
					plan.Nodes, plan.Factors = 5, [][]int{{5, 3, 1, 3}, {1, 5, 2, 4}}[seed%2]
					plan.Length += breath // a shard with one replica is down whenever its node is
					changes += runPlan(t, plan, fmt.Sprintf("-run TestFactorChanges -sim.n 1 -sim.seed %d -sim.repeat 20", seed)).FactorChanges
				})
			})
		}
	}
	t.Logf("%d scenarios changed the replication factor %d times", runs**repeat, changes)
	if runs > 1 && changes < runs {
		t.Error("too few changes succeeded to prove anything")
	}
}
