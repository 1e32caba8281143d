package sim

import (
	"fmt"
	"testing"
)

// TestCS2_SettingChanges runs random scenarios while cluster settings change: one for every 25 of
// TestRandomScenarios.
func TestCS2_SettingChanges(t *testing.T) {
	runs, changes := (*scenarios+24)/25, 0
	for i := range runs {
		seed := *firstSeed + uint64(i)
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				plan := newPlan(seed)
				plan.Settings = true
				changes += runPlan(t, plan, fmt.Sprintf("-run TestCS2_SettingChanges -sim.n 1 -sim.seed %d -count 20", seed)).SettingChanges
			})
		})
	}
	t.Logf("%d scenarios changed settings %d times", runs, changes)
	if runs > 1 && changes < runs {
		t.Error("too few changes succeeded to prove anything")
	}
}
