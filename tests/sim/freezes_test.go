package sim

import "testing"

func TestFreezes(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		runPlan(t, newFreeze(seed))
	})
}
