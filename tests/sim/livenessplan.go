package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/workload"
)

// pressure is the load that a liveness scenario puts on the majority.
type pressure string

const (
	fullDisks     pressure = "full disks"
	backlog       pressure = "slow follower"
	fencedWriters pressure = "fenced writers"
	deadOwner     pressure = "dead owner"
	busyKey       pressure = "busy key"
	resharding    pressure = "resharding" // the node fails amid splits and merges
)

// pressures are dealt by seed, so that any six consecutive seeds have them all.
var pressures = []pressure{resharding, fullDisks, backlog, fencedWriters, deadOwner, busyKey}

// forever outlasts every scenario.
const forever = 24 * time.Hour

// livenessPlan is what a seed decides about the phase that follows the ordinary faults.
type livenessPlan struct {
	Pressure pressure
	// Variant counts the earlier seeds with the same pressure, which deals its forms by it.
	Variant uint64
	// Faulty is the node outside the majority, and Faults are its permanent faults.
	Faulty int
	Faults []fault.Step
	// SyncTime is what a log sync takes on the other nodes. Without it, locks would be held for no time.
	SyncTime time.Duration
	// Swapped is how long two nodes of the majority have each other's addresses, if at all.
	Swapped time.Duration
}

func newLivenessPlan(seed uint64) Plan {
	rng := rand.New(rand.NewPCG(seed, 0x11fe))
	count := uint64(len(pressures))
	l := &livenessPlan{Pressure: pressures[seed%count], Variant: seed / count, SyncTime: between(rng, 10*time.Millisecond, 25*time.Millisecond)}
	loads := workload.CrossNames()
	p := Plan{
		Seed: seed, Nodes: 3 + rng.IntN(2), Shards: 3, Clients: 1, Sluggish: -1, Length: 5 * time.Second,
		Loads: []string{loads[rng.IntN(len(loads))]}, NoMirrors: true, SplitPause: forever, Liveness: l,
	}
	switch l.Pressure {
	case resharding:
		p.Nodes, p.Cuts, p.SplitPause = 3+rng.IntN(3), drawCuts(seed), 2*stormPause
		p.Storage.TinyLogs, p.ApplyDelay = rng.IntN(2) == 0, 20*time.Millisecond
	case fullDisks:
		p.Nodes, p.Shards = factor, 2 // no spare node relieves the majority
	case backlog:
		p.Nodes, p.Shards = factor, 1
	}
	for range 2 {
		p.Steps = append(p.Steps, fault.Sequence(rng, firstFault, pauses, p.Length, func() fault.Step { return drawStep(rng, p.Nodes) })...)
	}
	l.Faulty = rng.IntN(p.Nodes)
	l.Faults = drawPermanent(rng, l.Faulty, &p)
	if l.Pressure != backlog { // which needs all nodes to build up
		p.Steps = append(p.Steps, l.Faults...)
		if rng.IntN(3) == 0 {
			l.Swapped = between(rng, time.Second, 10*time.Second)
		}
	}
	fault.Sort(p.Steps)
	return p
}

// permanentFaults are the ways in which a node stays outside the majority.
var permanentFaults = []fault.Kind{fault.Crash, fault.Hold, fault.Isolate, fault.OneWay, fault.DiskHangs, fault.DiskFull, fault.DiskFails, fault.DiskSlow}

// drawPermanent strikes among the ordinary faults, so that the node leaves work unfinished.
func drawPermanent(rng *rand.Rand, node int, p *Plan) []fault.Step {
	step := drawStepOf(rng, permanentFaults[rng.IntN(len(permanentFaults))], p.Nodes)
	step.At, step.For, step.Nodes = between(rng, p.Length/2, p.Length), forever, []int{node}
	switch step.Kind {
	case fault.DiskFails:
		step.Amount = breakAll
	case fault.DiskSlow: // beyond the stall timeout, but not so slow that the node exits
		step.Amount = 2500 + rng.IntN(2000)
	case fault.OneWay:
		return cutLinks(rng, step, p.Nodes)
	}
	return []fault.Step{step}
}

// cutLinks takes one direction from some or all links of the step's node.
func cutLinks(rng *rand.Rand, step fault.Step, nodes int) (steps []fault.Step) {
	node, inbound := step.Nodes[0], rng.IntN(2) == 0
	for i := range 1 + rng.IntN(nodes-1) {
		step.Nodes = []int{node, (node + 1 + i) % nodes}
		if inbound {
			slices.Reverse(step.Nodes)
		}
		steps = append(steps, step)
	}
	return steps
}

// cutsOff reports whether the faulty node can talk with none of the others.
func (l *livenessPlan) cutsOff(others int) bool {
	kind := l.Faults[0].Kind
	return kind == fault.Hold || kind == fault.Isolate || kind == fault.OneWay && len(l.Faults) == others
}

// failoverTime is how long the others may take to work around the faulty node.
func (l *livenessPlan) failoverTime(others int) time.Duration {
	if l.Faults[0].Kind == fault.OneWay && !l.cutsOff(others) || slices.Contains(networkFaults, l.Faults[0].Kind) {
		return brokenLinkBound
	}
	return failoverBound
}

func (l *livenessPlan) String() string {
	return fmt.Sprintf("then %s (variant %d) with syncs of %v, addresses swapped for %v, and permanently: %v",
		l.Pressure, l.Variant, l.SyncTime.Round(time.Millisecond), l.Swapped.Round(time.Millisecond), l.Faults)
}
