package sim

import (
	"testing"

	"github.com/ringfort/ringfort/tests/workload"
)

// allOriginCounts is the number of scenarios from which even the rare events must have happened.
const allOriginCounts = 6

// No read through a cache returns a value that was invalidated or replaced, is of another type, or has been
// in doubt for too long. Writers are killed, paused and canceled at every step, a quota evicts, and a new
// type is deployed, under the faults of TestCacheLeases.
func TestRT3_RT10_RT11_RT12_ReadThroughUnderFaults(t *testing.T) {
	total := newTotal()
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		total.add(runPlan(t, newReadThroughPlan(seed)))
	})
	summarize(t, "%d scenarios: %d splits, %v\nfaults %v", runs**repeat, total.Splits, total.Traffic, total.Faults)
	if total.Splits == 0 {
		t.Errorf("%d scenarios had no splits", runs)
	}
	required := workload.OriginEssentials()
	if runs >= allOriginCounts {
		required = append(required, workload.OriginRarities()...)
	}
	for _, what := range required {
		if total.Traffic[what] == 0 {
			t.Errorf("%d scenarios never counted %q", runs, what)
		}
	}
}
