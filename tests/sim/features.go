package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/workload"
)

// feature is something that a random plan may have on top of its faults and workloads.
type feature struct {
	name string
	add  func(*Plan, *rand.Rand)
	// excludes names a feature that the checks of this one cannot run with.
	excludes string
}

var features = []feature{
	{name: "settings", add: func(p *Plan, _ *rand.Rand) { p.Settings = true }},
	{name: "maintenance", add: func(p *Plan, _ *rand.Rand) { p.Maintenance = true }},
	{name: "ephemeral", add: func(p *Plan, _ *rand.Rand) { p.Owners = 2 }},
	{name: "purges", add: func(p *Plan, _ *rand.Rand) { p.Purges = true }},
	{name: "factors", add: addFactors},
	{name: "moves", add: addMovers},
	{name: "spread-gets", add: addSpreadGets},
	{name: "leader-leases", add: addLeaderLeases},
	{name: "delete-jobs", add: addDeleteJobs, excludes: "purges"}, // its check replays the history
	{name: "quotas", add: addQuotas},
	{name: "mirrors", add: addCopies},
	{name: "ports", add: func(p *Plan, _ *rand.Rand) { p.addPortLoads(workload.PortNames()...) }},
	{name: "scripts", add: addScripts, excludes: "ports"}, // both run the registers
	{name: "pipelines", add: addPipelines},
	{name: "queues", add: addSlowLoad(workload.Queues)},
	{name: "consumer-groups", add: addSlowLoad(consumerGroups)},
	{name: "trims", add: addSlowLoad(workload.Trims)},
	{name: "notifications", add: func(p *Plan, _ *rand.Rand) { p.addPortLoads(notifiedClients) }},
	{name: "sentinel", add: addSentinel},
	{name: "etcd", add: addEtcd, excludes: "purges"}, // its check needs every event
	{name: "recreations", add: addRecreations},
}

// hands is the number of consecutive seeds, from 1 on, among which all features are dealt.
const hands = 6

// dealFeatures returns the features of a seed. They are dealt instead of drawn, so that a few seeds have
// them all. Each deal is shuffled again, so that all combinations occur in time.
func dealFeatures(seed uint64) []feature {
	rng := rand.New(rand.NewPCG((seed-1)/hands, 0xfea7))
	for {
		var dealt [hands][]feature
		for i, drawn := range rng.Perm(len(features)) {
			dealt[i%hands] = append(dealt[i%hands], features[drawn])
		}
		if !slices.ContainsFunc(dealt[:], conflicting) {
			return dealt[(seed-1)%hands]
		}
	}
}

func conflicting(hand []feature) bool {
	for _, f := range hand {
		if slices.ContainsFunc(hand, func(other feature) bool { return other.name == f.excludes }) {
			return true
		}
	}
	return false
}

// featuresNamed parses names that are separated by commas, or "none".
func featuresNamed(list string) (hand []feature, _ error) {
	if list == "none" {
		return nil, nil
	}
	for name := range strings.SplitSeq(list, ",") {
		i := slices.IndexFunc(features, func(f feature) bool { return f.name == name })
		if i < 0 {
			return nil, fmt.Errorf("the simulator has no feature %q; tests/sim/features.go lists them", name)
		}
		hand = append(hand, features[i])
	}
	if conflicting(hand) {
		return nil, fmt.Errorf("two of the features %s exclude each other; see tests/sim/features.go", list)
	}
	return hand, nil
}

// newRandomPlan is the plan of the kind random.
func newRandomPlan(seed uint64, hand []feature) Plan {
	p := withRetention(newPlan(seed))
	rng := rand.New(rand.NewPCG(seed, 0xadd))
	for _, f := range hand {
		p.Features = append(p.Features, f.name)
		f.add(&p, rng)
	}
	fault.Sort(p.Steps)
	return withUpgrade(p)
}

func addFactors(p *Plan, rng *rand.Rand) {
	p.Nodes = max(p.Nodes, 5)
	p.Factors = [][]int{{5, 3, 1, 3}, {1, 5, 2, 4}, {5, 5, 5, 3}}[rng.IntN(3)]
	p.Length += breath // a shard with one replica is down whenever its node is
}

func addMovers(p *Plan, _ *rand.Rand) {
	p.Nodes = 6
	p.Shards = max(p.Shards, 4)
	p.Movers = 3
	p.ApplyDelay = max(p.ApplyDelay, 5*time.Millisecond) // so that moves overlap
	p.Length += breath
}

// addSpreadGets also adds keys that expire and transactions across shards. A quarter of the plans change
// the replication factor, and with it the followers that may serve.
func addSpreadGets(p *Plan, rng *rand.Rand) {
	cross := workload.CrossNames()
	p.Spread = true
	p.addLoads("deadlines", cross[rng.IntN(len(cross))])
	if rng.IntN(4) == 0 && p.Factors == nil {
		addFactors(p, rng)
	}
}

// addLeaderLeases replaces leaders while their leases are valid. Half of the plans turn the setting on
// and off.
func addLeaderLeases(p *Plan, rng *rand.Rand) {
	p.LeaderLeases = true
	p.Nodes = max(p.Nodes, factor+1) // so that replicas move
	p.Settings = p.Settings || rng.IntN(2) == 0
	p.addSequence(rng, func() fault.Step {
		return fault.Step{Kind: usurp, Nodes: []int{rng.IntN(p.Nodes)}, For: 400 * time.Millisecond}
	})
	p.mayDrift(rng)
	p.Length += breath
}

func addDeleteJobs(p *Plan, _ *rand.Rand) {
	p.DeleteJobs = true
	p.Retention = retainAll
	p.Steps = slices.DeleteFunc(p.Steps, fillsDisk) // see mayCompact
}

func addQuotas(p *Plan, _ *rand.Rand) { p.Quotas = true }

func addScripts(p *Plan, _ *rand.Rand) {
	p.Scripts = true
	p.addPortLoads("registers")
}

// addPipelines ends the plan with a paused node. Only every third plan keeps its splits, during which a
// pipeline may lose its order.
func addPipelines(p *Plan, rng *rand.Rand) {
	p.addPortLoads(workload.Pipelines)
	p.spanShards(rng)
	if rng.IntN(3) > 0 {
		p.Cuts = nil
	}
	p.mayDrift(rng)
	p.endWith(drawStepOf(rng, fault.Hold, p.Nodes))
}

// addSlowLoad slows down all replicas, so that faults often strike between a commit and its reply.
func addSlowLoad(name string) func(*Plan, *rand.Rand) {
	return func(p *Plan, rng *rand.Rand) {
		p.addPortLoads(name)
		p.spanShards(rng)
		p.ApplyDelay = 20 * time.Millisecond
		p.Length += breath
	}
}

// addSentinel ends the plan with a fault of up to several seconds, which may end just as a failover begins.
func addSentinel(p *Plan, rng *rand.Rand) {
	p.addPortLoads(sentinelClients)
	step := drawStepOf(rng, []fault.Kind{fault.Crash, fault.Stop, fault.Isolate}[rng.IntN(3)], p.Nodes)
	step.For = between(rng, time.Second, 8*time.Second)
	p.endWith(step)
}

func (p *Plan) addLoads(names ...string) {
	for _, name := range names {
		if !slices.Contains(p.Loads, name) {
			p.Loads = append(p.Loads, name)
		}
	}
}

func (p *Plan) addPortLoads(names ...string) {
	p.Ports = true
	p.addLoads(names...)
}

// spanShards makes transactions cross shards, and cuts the power of their coordinators in half of the plans.
func (p *Plan) spanShards(rng *rand.Rand) {
	p.Shards = max(p.Shards, 3+rng.IntN(2))
	isTrap := func(s fault.Step) bool { return s.Kind == fault.Failpoint || s.Kind == fault.Reset }
	if rng.IntN(2) == 0 && !slices.ContainsFunc(p.Steps, isTrap) { // a node has one trap at a time
		p.Steps = append(p.Steps, coordinatorTraps(p.Seed, p)...)
		p.Length += breath
	}
}

// mayDrift gives clocks wrong rates in half of the plans. The others keep the exact checks of TTLs.
func (p *Plan) mayDrift(rng *rand.Rand) {
	if rng.IntN(2) == 0 && !p.driftingRates() {
		p.addSequence(rng, func() fault.Step { return drawLeaseStep(rng, fault.ClockRate, p.Nodes) })
	}
}

func (p *Plan) addSequence(rng *rand.Rand, draw func() fault.Step) {
	p.Steps = append(p.Steps, fault.Sequence(rng, firstFault, pauses, p.Length-2*time.Second, draw)...)
}

func (p *Plan) endWith(step fault.Step) {
	step.At = p.Length
	p.Steps = append(p.Steps, step)
	p.Length = step.End() + time.Second
}
