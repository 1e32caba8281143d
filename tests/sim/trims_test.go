package sim

import (
	"testing"

	"github.com/ringfort/ringfort/tests/workload"
)

// Large trims are atomic under faults, splits and merges, and leave the replicas equal.
func TestCO6_TrimsUnderFaults(t *testing.T) {
	total := newTotal()
	eachSeed(t, func(t *testing.T, seed uint64) {
		p := newQueuePlan(seed)
		p.Loads = []string{workload.Trims}
		total.add(runPlan(t, p))
	})
	summarize(t, "%d trims, %d splits, %d merges", total.Traffic[workload.Trims], total.Splits, total.Merges)
	if total.Traffic[workload.Trims] == 0 {
		t.Error("nothing was trimmed")
	}
}
