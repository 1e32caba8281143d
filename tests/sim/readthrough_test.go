package sim

import (
	"testing"

	"github.com/ringfort/ringfort/tests/workload"
)

// No read through a cache returns what an earlier invalidation has removed, under the faults of
// TestCacheLeases: nodes are killed, holders and nodes are paused or cut off, and shards are split.
func TestRT3_ReadThroughUnderFaults(t *testing.T) {
	total := newTotal()
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		plan := newLeasePlan(seed)
		plan.Loads = []string{workload.ReadThrough}
		total.add(runPlan(t, plan))
	})
	counts := map[string]int{"splits": total.Splits}
	for _, what := range []string{
		workload.OriginReads, workload.OriginHits, workload.OriginLoads, workload.OriginInvalidations, workload.OriginOvertaken, workload.OriginExpirations,
		workload.OriginStale,
	} {
		counts[what] = total.Traffic[what]
	}
	summarize(t, "%d scenarios: %v\nfaults %v", runs**repeat, counts, total.Faults)
	for what, n := range counts {
		if n == 0 {
			t.Errorf("%d scenarios had no %s", runs, what)
		}
	}
}
