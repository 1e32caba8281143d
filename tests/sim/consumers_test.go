package sim

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/tests/fault"
)

// These scenarios give no reason for a compaction. Logs are so short that little can be replayed from
// them, all nodes lose power at least once, and replicas move in every other scenario. One clock is
// wrong for most of each.
func TestHF2_ConsumersMissNothing(t *testing.T) {
	total := newTotal()
	eachSeed(t, func(t *testing.T, seed uint64) { total.add(runPlan(t, newConsumerPlan(seed))) })
	summarize(t, "%d changes consumed through %d crashes, %d snapshots, %d splits, %d merges and %d moves",
		total.Consumed, total.Faults[fault.Crash], total.Failpoints[failpoint.IngestDone], total.Splits, total.Merges, total.Moves)
	if total.Consumed < total.Writes {
		t.Errorf("the consumers received %d changes of %d writes", total.Consumed, total.Writes)
	}
}

func newConsumerPlan(seed uint64) Plan {
	rng := rand.New(rand.NewPCG(seed, 0x4157))
	p := Plan{
		Seed: seed, Nodes: 3 + 2*int(seed%2), Shards: 1 + rng.IntN(3), Clients: 2, Sluggish: -1, Length: 15 * time.Second,
		Loads: []string{"watches"}, Cuts: drawCuts(seed), Retention: retainAll, NoMirrors: true,
	}
	p.Storage = newStoragePlan(seed, &p)
	p.Storage.TinyLogs = true
	kinds := []fault.Kind{fault.Crash, fault.Stop, fault.Isolate, fault.Lag, fault.Transfer}
	draw := func() fault.Step { return drawStepOf(rng, kinds[rng.IntN(len(kinds))], p.Nodes) }
	powerCut := fault.Step{Kind: fault.CrashAll, Nodes: rng.Perm(p.Nodes), At: between(rng, breath, p.Length-breath), For: time.Second / 4}
	p.Steps = append(fault.Sequence(rng, firstFault, pauses, p.Length-breath, draw), powerCut)
	p.Steps = append(p.Steps, p.Storage.Steps...)
	skew := []int{26 * 3600, -26 * 3600, 30, -30}[rng.IntN(4)] // in seconds; the first exceeds history-keep
	p.Steps = append(p.Steps, fault.Step{Kind: fault.ClockJump, Nodes: []int{rng.IntN(p.Nodes)}, Amount: skew, For: p.Length - breath})
	fault.Sort(p.Steps)
	return p
}
