package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ringfort/ringfort/tests/fault"
)

const (
	// thawSpread is how long after the first disk the last one may thaw.
	thawSpread = diskExit / 2
	// slowLength is how long disks stay slow after a freeze, at least.
	slowLength = 10 * time.Second
)

// newFreeze draws a plan in which all disks freeze for longer than diskExit, thaw one after another,
// and then sync slowly while nodes lose power or their links, so that leaders must be elected.
func newFreeze(seed uint64) Plan {
	rng := rand.New(rand.NewPCG(seed, 0xf2ee))
	p := Plan{
		Seed: seed, Nodes: 3 + 2*rng.IntN(2)*rng.IntN(2), Shards: 1 + rng.IntN(3), Clients: 2, Sluggish: -1,
		Loads: drawLoads(seed), Cuts: drawCuts(seed),
	}
	freeze := fault.Step{
		Kind: fault.Freeze, Nodes: rng.Perm(p.Nodes),
		At: between(rng, 2*time.Second, 3*time.Second), For: between(rng, diskExit+2*time.Second, 2*diskExit),
	}
	slow := fault.Step{Kind: fault.DiskSlow, Nodes: freeze.Nodes, At: freeze.At + freeze.For, For: slowLength, Amount: 300 + rng.IntN(600)}
	p.Steps = []fault.Step{freeze, slow}
	kinds := []fault.Kind{fault.Crash, fault.Crash, fault.Isolate, fault.Messages, fault.Transfer}
	for range 2 {
		step := drawStepOf(rng, kinds[rng.IntN(len(kinds))], p.Nodes)
		step.At = slow.At + between(rng, thawSpread, slowLength/2)
		p.Steps = append(p.Steps, step)
	}
	p.Length = slow.At + slow.For + breath
	fault.Sort(p.Steps)
	return p
}

// freeze hangs the logs of the step's nodes, and thaws each at a time of its own. None may exit.
func (s *scenario) freeze(step fault.Step) {
	for _, i := range step.Nodes {
		srv, thaw := s.cluster.Servers[i], step
		srv.HangLog()
		thaw.For += between(s.rng, 0, thawSpread)
		s.after(thaw, func() error {
			srv.Unhang()
			if err := srv.Fatal(); err != nil {
				return fmt.Errorf("%s exited in a freeze that its peers shared: %w", srv.Name, err)
			}
			return nil
		})
	}
}

// slowDown delays the log syncs of the step's nodes until it ends and every shard has a leader, so
// it must outlast all other faults.
func (s *scenario) slowDown(step fault.Step) {
	sync := time.Duration(step.Amount) * time.Millisecond
	for _, i := range step.Nodes {
		s.cluster.Servers[i].SlowLog(sync)
	}
	s.after(step, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
		defer cancel()
		for _, i := range step.Nodes {
			// A node may exit if only its own disk stays slow, and then receives no further maps.
			if srv := s.cluster.Servers[i]; step.For == forever && srv.Fatal() != nil {
				srv.Crash(0, s.rng)
			}
		}
		err := s.cluster.AwaitLeaders(ctx)
		for _, i := range step.Nodes {
			s.cluster.Servers[i].SlowLog(0)
		}
		if step.For == forever {
			time.Sleep(sync) // a sync in progress can still make the node exit, and then it needs a restart
		}
		if err != nil {
			return fmt.Errorf("with syncs of %v: %w", sync, err)
		}
		return nil
	})
}
