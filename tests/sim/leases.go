package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/fault/host"
	"github.com/ringfort/ringfort/tests/workload"
)

const (
	leasePlanLength = 20 * time.Second
	// followerReaders is how many workers of the cache workload read from followers.
	followerReaders = 8
)

// The faults of a plan with leases. Each list is a sequence of its own, so they overlap.
var (
	holderFaults = []fault.Kind{fault.ClientPause, fault.ClientDeaf, fault.ClientMute, fault.ClientLag}
	leaderFaults = []fault.Kind{fault.Hold, fault.Crash, fault.OneWay, fault.Isolate, fault.Lag, fault.Messages}
)

// newLeasePlan draws a plan for the cache workload, on four nodes so that replicas move. A second
// workload checks a guarantee that depends on the rate of clocks.
func newLeasePlan(seed uint64) Plan { return drawLeasePlan(seed, factor+1) }

func drawLeasePlan(seed uint64, nodes int) Plan {
	rng := rand.New(rand.NewPCG(seed, 0x1ea5e))
	p := Plan{
		Seed: seed, Nodes: nodes, Shards: 2, Clients: 1, Sluggish: -1, Length: leasePlanLength,
		Loads: []string{workload.Cache, []string{"levels", "deadlines"}[rng.IntN(2)]}, SplitPause: 2 * splitPause,
	}
	if seed%4 == 1 {
		p.Loads = append(p.Loads, workload.CrossLists) // its gets use the holders too
	}
	for range maxCuts {
		p.Cuts = append(p.Cuts, shardmap.Slot(1+rng.IntN(shardmap.Slots-1)))
	}
	// sequence takes the kinds in turn, so that a few plans have them all.
	sequence := func(kinds []fault.Kind, pause fault.Span) []fault.Step {
		turn := rng.IntN(len(kinds))
		return fault.Sequence(rng, firstFault, pause, p.Length-2*time.Second, func() fault.Step {
			turn++
			return drawLeaseStep(rng, kinds[turn%len(kinds)], p.Nodes)
		})
	}
	for _, step := range sequence(holderFaults, pauses) {
		p.Steps = append(p.Steps, step)
		// An election outlasts a lease. Only a transfer that a holder does not hear of gives a shard a
		// new leader while leases of the old one are valid.
		if rng.IntN(2) == 0 {
			at := step.At + between(rng, 0, 200*time.Millisecond)
			p.Steps = append(p.Steps, fault.Step{At: at, Kind: fault.Transfer, Nodes: []int{0}})
		}
	}
	nodeSteps := sequence(leaderFaults, fault.Span{Least: time.Second, Most: 3 * time.Second})
	if seed%2 == 0 { // a deposed leader that holders still reach must not renew their leases
		p.Sluggish = rng.IntN(p.Nodes)
		depose := fault.Step{At: between(rng, 3*time.Second, 12*time.Second), Kind: fault.Depose, Nodes: []int{p.Sluggish}, For: deposeLength}
		nodeSteps = append(slices.DeleteFunc(nodeSteps, func(o fault.Step) bool { return spoils(o, depose) }), depose)
	}
	p.Steps = slices.Concat(p.Steps, nodeSteps, sequence([]fault.Kind{fault.ClockRate}, pauses))
	for holder := range workload.CacheHolders {
		for _, step := range sequence([]fault.Kind{fault.ClientClockRate}, pauses) {
			step.Client = holder
			p.Steps = append(p.Steps, step)
		}
	}
	fault.Sort(p.Steps)
	return p
}

func drawLeaseStep(rng *rand.Rand, k fault.Kind, nodes int) fault.Step {
	if slices.Contains(fault.LeaseKinds(), k) {
		return fault.DrawLeaseStep(rng, k, nodes, workload.CacheHolders)
	}
	return drawStepOf(rng, k, nodes)
}

// driftingRates reports whether the monotonic clocks of some node run at a wrong rate.
func (p *Plan) driftingRates() bool {
	return slices.ContainsFunc(p.Steps, func(s fault.Step) bool { return s.Kind == fault.ClockRate })
}

// openHolders opens the clients that hold leases, each on a host of its own.
func (s *scenario) openHolders(n int) error {
	for i := range n {
		h := host.New(clock.NewVirtual(), s.cluster.Dial)
		s.t.Cleanup(h.Close)
		c, err := s.open(uint64(0xb0+i), append(workload.HolderOptions(), client.WithDialer(h.Dial), client.WithClock(h.Clock()))...)
		if err != nil {
			return err
		}
		s.hosts = append(s.hosts, h)
		s.loads.clients = append(s.loads.clients, c)
		s.loads.holders = append(s.loads.holders, workload.Holder{Client: c, Running: h.Running})
	}
	return nil
}

// injectAtClient makes a fault strike a holder. It is counted at its end, if it had an effect.
func (s *scenario) injectAtClient(step fault.Step) {
	end := s.hosts[step.Client].Inject(step)
	s.after(step, func() error {
		if end() {
			s.injected[step.Kind]++
		}
		return nil
	})
}

func (s *scenario) setRates(nodes []int, ppm int) {
	for _, i := range nodes {
		s.clocks[i].SetRate(int64(ppm))
	}
}
