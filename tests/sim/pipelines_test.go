package sim

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/workload"
)

// newPipelinePlan adds pauses, drifting clocks and crashes of coordinators to the seed's faults. Only every
// third plan keeps its splits, during which a pipeline may lose its order.
func newPipelinePlan(seed uint64) Plan {
	p, rng := drawPlan(seed, seed%2 == 0), rand.New(rand.NewPCG(seed, 0x919e))
	p.Ports, p.Shards, p.Loads = true, p.Shards+2, []string{workload.Pipelines}
	if seed%3 != 0 {
		p.Cuts = nil
	}
	drift := fault.Sequence(rng, firstFault, pauses, p.Length-2*time.Second, func() fault.Step { return drawLeaseStep(rng, fault.ClockRate, p.Nodes) })
	pause := drawStepOf(rng, fault.Hold, p.Nodes)
	pause.At = p.Length
	p.Steps, p.Length = append(append(p.Steps, drift...), pause), pause.End()+time.Second
	fault.Sort(p.Steps)
	return p
}

// Long pipelines keep their order across shards, and their replies are true (RP2, RP3, GC1).
func TestPipelines(t *testing.T) {
	activity := workload.PortActivity{Port: workload.Redis}
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		report := runPlan(t, newPipelinePlan(seed))
		activity.Add(report.Ports[workload.Redis])
	})
	summarize(t, "%+v", activity)
	if err := activity.Enough(runs * portOpsPerScenario); err != nil {
		t.Error(err)
	}
}
