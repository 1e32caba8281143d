package sim

import (
	"fmt"
	"testing"
)

// TestMaintenance runs random scenarios while nodes are cordoned and compacted: one for every fifty of
// TestRandomScenarios.
func TestMaintenance(t *testing.T) {
	runs, cordons, compactions := (*scenarios+49)/50, 0, 0
	for i := range runs {
		seed := *firstSeed + uint64(i)
		for range *repeat {
			t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					plan := newPlan(seed)
					plan.Maintenance = true
					report := runPlan(t, plan, fmt.Sprintf("-run TestMaintenance -sim.n 1 -sim.seed %d -sim.repeat 20", seed))
					cordons, compactions = cordons+report.Cordons, compactions+report.Compactions
				})
			})
		}
	}
	t.Logf("%d scenarios had %d cordons and %d compactions", runs**repeat, cordons, compactions)
	if runs > 1 && min(cordons, compactions) < runs {
		t.Error("too few operations succeeded to prove anything")
	}
}
