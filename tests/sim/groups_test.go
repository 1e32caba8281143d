package sim

import (
	"testing"

	"github.com/ringfort/ringfort/tests/workload/groups"
)

// A consumer group loses no entry in faults, splits and merges, and delivers none as new twice.
func TestCG1_ConsumerGroups(t *testing.T) {
	total := newTotal()
	eachSeed(t, func(t *testing.T, seed uint64) {
		plan := newQueuePlan(seed)
		plan.Loads = []string{consumerGroups}
		total.add(runPlan(t, plan))
	})
	summarize(t, "%d splits, %d merges; %v", total.Splits, total.Merges, total.Traffic)
	if err := groups.Enough(total.Traffic); err != nil {
		t.Error(err)
	}
}
