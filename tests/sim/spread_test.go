package sim

import (
	"testing"

	"github.com/ringfort/ringfort/tests/fault"
)

// Gets that followers serve for busy leaders are linearizable and show no expired key, while nodes are
// paused, cut off or replaced, transactions commit, and shards are split, merged and moved.
func TestR6_SpreadGetsUnderFaults(t *testing.T) {
	const enoughRuns = 20
	total := newTotal()
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		total.add(runPlan(t, newSpreadPlan(seed)))
	})
	if total.Spread.Probed == 0 {
		t.Fatal("no follower served a spread get")
	}
	counts := map[string]int{
		"spread gets of clients": total.Spread.OfClients, "probes served": total.Spread.Probed,
		"probes of keys with a TTL": total.Spread.ProbedWithTTL, "writes across slots": total.SpanningWrites,
		"pauses": total.Faults[fault.Hold], "partitions": total.Faults[fault.Isolate] + total.Faults[fault.OneWay],
		"splits": total.Splits, "merges": total.Merges, "moves": total.Moves, "changes of the factor": total.FactorChanges,
	}
	summarize(t, "%d scenarios: %v", runs, counts)
	for what, n := range counts {
		if n == 0 && runs >= enoughRuns {
			t.Errorf("%d scenarios had no %s", runs, what)
		}
	}
}
