package sim

import (
	"testing"
	"time"
)

// TestConcurrentMoves runs random scenarios in which operators and the controller move the replicas
// of several shards at once, beside splits, merges and failovers of the controller.
func TestConcurrentMoves(t *testing.T) {
	var atOnce, failovers int
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		plan := newPlan(seed)
		plan.Nodes, plan.Shards, plan.Movers = 6, 4, 3
		plan.ApplyDelay = 5 * time.Millisecond // so that moves overlap
		plan.Length += breath
		report := runPlan(t, plan)
		atOnce, failovers = max(atOnce, report.MovesAtOnce), failovers+report.Failovers
	})
	summarize(t, "%d scenarios had up to %d moves at once and forced %d failovers", runs**repeat, atOnce, failovers)
	if runs > 1 && (atOnce < 2 || failovers < runs) {
		t.Error("too little happened at the same time to prove anything")
	}
}
