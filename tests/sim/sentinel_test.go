package sim

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/fault"
)

// Faults last up to several seconds here, so that some end just as a failover begins.
func TestSE1_SentinelListenersAgree(t *testing.T) {
	total := newTotal()
	eachSeed(t, func(t *testing.T, seed uint64) {
		rng := rand.New(rand.NewPCG(seed, 0x5e47))
		p := Plan{
			Seed: seed, Nodes: 3 + 2*int(seed%2), Shards: 1 + rng.IntN(3), Clients: 1, Sluggish: -1, Length: 30 * time.Second,
			Ports: true, Loads: []string{sentinelClients},
		}
		kinds := []fault.Kind{fault.Crash, fault.Stop, fault.Isolate}
		p.Steps = fault.Sequence(rng, firstFault, pauses, p.Length-breath, func() fault.Step {
			step := drawStepOf(rng, kinds[rng.IntN(len(kinds))], p.Nodes)
			step.For = between(rng, time.Second, 8*time.Second)
			return step
		})
		total.add(runPlan(t, p))
	})
	summarize(t, "%v", total.Traffic)
}
