package sim

import (
	"math/rand/v2"
	"slices"

	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/workload"
)

// skews are the errors of a clock, in seconds, that scenarios take in turn. The first leaves little of
// an idempotency key's lifetime, and -33 little of another request ID's. With an hour, shards refuse both.
var skews = []int{-320, 120, -33, 3600, -120, 30, -3600}

// newSkewPlan runs the loads of the ports while one node's clock is wrong throughout. It keeps those
// of the seed's faults under which shard time must still be right.
func newSkewPlan(seed uint64) Plan {
	p := newPlan(seed)
	p.Ports = true
	p.Loads = workload.PortNames()
	p.Suspect = rand.New(rand.NewPCG(seed, 0x5ce3)).IntN(p.Nodes)
	skew := fault.Step{Kind: fault.ClockJump, Nodes: []int{p.Suspect}, Amount: skews[(seed-1)%uint64(len(skews))], For: p.Length}
	p.Steps = slices.Insert(slices.DeleteFunc(p.Steps, func(s fault.Step) bool {
		with := Plan{Steps: []fault.Step{skew, s}}
		return s.Kind == fault.ClockJump || s.Kind == fault.ClockDown || !with.honestClocks()
	}), 0, skew)
	if skew.Amount == skews[0] { // the idempotency keys of other nodes would keep the suspect's alive
		p.Loads = nil
	}
	p.Loads = append(p.Loads, workload.Clocks)
	return p
}
