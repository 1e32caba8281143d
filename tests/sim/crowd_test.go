package sim

import (
	"fmt"
	"testing"
	"time"
)

// TestConcurrentMoves runs random scenarios in which operators and the controller move the replicas
// of several shards at once, beside splits, merges and failovers of the controller: one for every
// full fifty of TestRandomScenarios.
func TestConcurrentMoves(t *testing.T) {
	runs, atOnce, failovers := *scenarios/50, 0, 0
	for i := range runs {
		seed := *firstSeed + uint64(i)
		for range *repeat {
			t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					plan := newPlan(seed)
					plan.Nodes, plan.Shards, plan.Movers = 6, 4, 3
					plan.ApplyDelay = 5 * time.Millisecond // so that moves overlap
					plan.Length += breath
					report := runPlan(t, plan, fmt.Sprintf("-run TestConcurrentMoves -sim.n 50 -sim.seed %d -sim.repeat 20", seed))
					atOnce, failovers = max(atOnce, report.MovesAtOnce), failovers+report.Failovers
				})
			})
		}
	}
	t.Logf("%d scenarios had up to %d moves at once and forced %d failovers", runs**repeat, atOnce, failovers)
	if runs > 1 && (atOnce < 2 || failovers < runs) {
		t.Error("too little happened at the same time to prove anything")
	}
}
