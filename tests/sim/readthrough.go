package sim

import (
	"context"
	"slices"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/workload"
)

const originQuota = 256 << 10

// newReadThroughPlan has the faults of a plan with leases. In a third of the plans, the clocks of the nodes
// are right, so that staleness is also checked in real time.
func newReadThroughPlan(seed uint64) Plan {
	nodes := factor
	if seed%5 == 0 { // replicas move, which costs much time
		nodes++
	}
	p := drawLeasePlan(seed, nodes)
	p.Loads = []string{workload.ReadThrough}
	p.Cuts = p.Cuts[:2]
	p.NoMirrors = true
	p.NoProbes = true
	if seed%3 == 0 {
		p.Steps = slices.DeleteFunc(p.Steps, func(s fault.Step) bool { return s.Kind == fault.ClockRate })
	}
	return p
}

func (s *scenario) newOrigin() (workload.Workload, error) {
	o := &workload.Origin{
		Open: func(opts ...client.Option) (*client.Client, error) { return s.open(0, opts...) },
		Dial: s.cluster.Dial, QuotaBytes: originQuota, Honest: s.plan.honestClocks(),
		// A load can outlast the first, and an entry with the second gets a lease.
		InDoubtTTL: []time.Duration{500 * time.Millisecond, 3 * time.Second}[s.plan.Seed/2%2],
	}
	return o, s.cluster.SetEvictingQuota(context.Background(), 0, workload.OriginQuotaPrefix, originQuota)
}
