package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/workload"
)

// usurp replaces the leaders on a node while their leases are valid. An ordinary election begins too
// late for that.
const usurp fault.Kind = "usurp"

// Each list is a sequence of its own in a plan with leader leases, so they overlap.
var leaderLeaseFaults = [][]fault.Kind{{usurp, usurp, fault.Transfer}, {fault.ClockRate}, leaderFaults}

// newLeaderLeasePlan draws a plan with leader leases, on four nodes so that replicas move. Every
// other plan turns the setting on and off.
func newLeaderLeasePlan(seed uint64) Plan {
	rng := rand.New(rand.NewPCG(seed, 0x11ea5e))
	p := Plan{
		Seed: seed, Nodes: factor + 1, Shards: 2, Clients: 2, Sluggish: -1, Length: leasePlanLength, SplitPause: 2 * splitPause,
		LeaderLeases: true, Settings: seed%2 == 0, NoMirrors: true, Backups: seed%4 == 0,
		Loads: []string{[]string{workload.Cache, "deadlines", workload.CrossLists}[seed%3]},
	}
	for range maxCuts {
		p.Cuts = append(p.Cuts, shardmap.Slot(1+rng.IntN(shardmap.Slots-1)))
	}
	for i, pause := range []fault.Span{pauses, pauses, {Least: 2 * time.Second, Most: 4 * time.Second}} {
		kinds := leaderLeaseFaults[i]
		turn := rng.IntN(len(kinds))
		p.Steps = append(p.Steps, fault.Sequence(rng, firstFault, pause, p.Length-2*time.Second, func() fault.Step {
			turn++
			step := drawLeaseStep(rng, kinds[turn%len(kinds)], p.Nodes)
			if step.Kind == usurp {
				step.For = 400 * time.Millisecond
			}
			return step
		})...)
	}
	fault.Sort(p.Steps)
	return p
}

// leasesOn returns a node's own setting. In some plans, one node disagrees with the others.
func (p *Plan) leasesOn(node int) bool { return p.LeaderLeases && uint64(node) != p.Seed%7 }

// checkShards checks the order of versions in each shard. With leader leases, a write that was only
// applied somewhere binds just the gets of its own keys (LL5), which leasedReads checks. It still binds
// all other operations.
func (p *Plan) checkShards(ops []history.Op) checker.Verdict {
	if !p.LeaderLeases {
		return checker.Shards(ops)
	}
	without := func(drop func(history.Op) bool) checker.Verdict {
		return checker.Shards(slices.DeleteFunc(slices.Clone(ops), drop))
	}
	v := without(func(op history.Op) bool { return op.Kind == history.Seen || op.Level != history.Linearizable })
	if len(v.Violations) > 0 {
		return v
	}
	return without(func(op history.Op) bool { return op.Kind == history.Get && op.Level == history.Linearizable })
}

// usurp first lets the node replicate entries without learning that they have arrived. It then cuts
// the node off, and tells the others that its process has ended.
func (s *scenario) usurp(step fault.Step) {
	victim := step.Nodes[0]
	for i := range s.cluster.Servers {
		if i != victim {
			s.cluster.Network.Cut(i, victim)
		}
	}
	time.Sleep(20 * time.Millisecond)
	s.isolate(step)
	s.cluster.Network.Reset(victim)
	time.Sleep(time.Millisecond)
	for i, srv := range s.cluster.Servers {
		if n := srv.Running(); n != nil && i != victim {
			n.Store().Watchdog().Succeed(s.ids[victim])
		}
	}
}
