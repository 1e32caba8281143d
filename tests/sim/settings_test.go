package sim

import "testing"

// TestCS2_SettingChanges runs random scenarios while cluster settings change.
func TestCS2_SettingChanges(t *testing.T) {
	changes := 0
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		plan := newPlan(seed)
		plan.Settings = true
		changes += runPlan(t, plan).SettingChanges
	})
	summarize(t, "%d scenarios changed settings %d times", runs, changes)
	if runs > 1 && changes < runs {
		t.Error("too few changes succeeded to prove anything")
	}
}
