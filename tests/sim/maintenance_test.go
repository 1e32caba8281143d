package sim

import "testing"

// TestMaintenance runs random scenarios while nodes are cordoned and compacted.
func TestMaintenance(t *testing.T) {
	var cordons, compactions int
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		plan := newPlan(seed)
		plan.Maintenance = true
		report := runPlan(t, plan)
		cordons, compactions = cordons+report.Cordons, compactions+report.Compactions
	})
	summarize(t, "%d scenarios had %d cordons and %d compactions", runs**repeat, cordons, compactions)
	if runs > 1 && min(cordons, compactions) < runs {
		t.Error("too few operations succeeded to prove anything")
	}
}
