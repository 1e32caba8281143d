package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/fault"
)

// The partial faults of a network. Each affects all links of one node, and leaves gossip alone.
const (
	packetLoss   fault.Kind = "packet loss"
	blackHole    fault.Kind = "MTU black hole"
	lowBandwidth fault.Kind = "low bandwidth"
	blockedPort  fault.Kind = "blocked port"
	flapping     fault.Kind = "flapping links"
	forgotten    fault.Kind = "forgotten connections"
)

var networkFaults = []fault.Kind{packetLoss, blackHole, lowBandwidth, blockedPort, flapping, forgotten}

// The Amount of such a step has a bit for each direction that it affects.
const (
	inbound = 1 << iota
	outbound
)

// newNetworkPlan is a plan for liveness with brief network faults among the others, and a permanent one.
func newNetworkPlan(seed uint64) Plan {
	rng := rand.New(rand.NewPCG(seed, 0x11e7))
	light := []pressure{resharding, fencedWriters, deadOwner, busyKey}
	pressure := slices.Index(pressures, light[rng.IntN(len(light))])
	p := newLivenessPlan(seed*uint64(len(pressures)) + uint64(pressure))
	p.Seed = seed
	draw := func(kind fault.Kind) fault.Step {
		step := drawStepOf(rng, kind, p.Nodes)
		step.Amount = 1 + rng.IntN(inbound|outbound)
		return step
	}
	lasting := draw(networkFaults[seed%uint64(len(networkFaults))])
	lasting.For = forever
	lasting.Nodes = []int{p.Liveness.Faulty}
	p.Liveness.Faults = []fault.Step{lasting}
	p.Steps = slices.DeleteFunc(p.Steps, func(s fault.Step) bool { return s.For == forever })
	brief := func() fault.Step { return draw(networkFaults[rng.IntN(len(networkFaults))]) }
	p.Steps = append(p.Steps, fault.Sequence(rng, firstFault, pauses, p.Length, brief)...)
	fault.Sort(p.Steps)
	return p
}

// impair injects one of networkFaults.
func (s *scenario) impair(step fault.Step) {
	network, node := s.cluster.Network, step.Nodes[0]
	var with nodetest.Impairment
	switch step.Kind {
	case packetLoss:
		with.LossPercent, with.Seed = 20+s.rng.IntN(15), s.plan.Seed
	case blackHole:
		with.MTU = 500 // Most values of the workloads are small.
	case lowBandwidth:
		with.BytesPerSecond = (10 + s.rng.IntN(100)) * kib
	case blockedPort:
		with.PortBlocked = true
	case flapping:
		with.FlapEvery = between(s.rng, time.Second, 4*time.Second)
	case forgotten:
		network.Forget(node)
		return
	}
	set := func(with nodetest.Impairment) {
		for peer := range s.cluster.Servers {
			if peer != node && step.Amount&inbound != 0 {
				network.Impair(peer, node, with)
			}
			if peer != node && step.Amount&outbound != 0 {
				network.Impair(node, peer, with)
			}
		}
	}
	set(with)
	s.after(step, func() error {
		set(nodetest.Impairment{})
		return nil
	})
}
