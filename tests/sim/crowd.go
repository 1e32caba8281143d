package sim

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

const (
	// failoverPause is about the time between two failovers that a crowd forces on the controller.
	failoverPause = 2 * time.Second
	// crowdSample is how often a crowd counts the unfinished moves.
	crowdSample = 10 * time.Millisecond
)

// crowd is several more operators who move replicas at the same time, while the controller keeps
// changing its node. It does nothing unless the plan has Movers.
type crowd struct {
	s         *scenario
	movers    []*mover
	failovers int
	atOnce    int // the most shards that were seen with an unfinished move
}

func newCrowd(s *scenario) *crowd {
	c := &crowd{s: s}
	for i := range uint64(s.plan.Movers) {
		c.movers = append(c.movers, &mover{s: s, rng: rand.New(rand.NewPCG(s.plan.Seed, 0xc20d+i)), open: make(map[shardmap.ShardID]route)})
	}
	return c
}

func (c *crowd) start(workers *sync.WaitGroup, quit <-chan struct{}) {
	if len(c.movers) == 0 {
		return
	}
	for _, m := range c.movers {
		workers.Go(func() { m.run(quit) })
	}
	rng := rand.New(rand.NewPCG(c.s.plan.Seed, 0xfa11))
	every := func(pause func() time.Duration, do func()) {
		for {
			select {
			case <-quit:
				return
			case <-time.After(pause()):
				do()
			}
		}
	}
	workers.Go(func() {
		every(func() time.Duration { return between(rng, failoverPause/2, 2*failoverPause) }, c.failOver)
	})
	workers.Go(func() { every(func() time.Duration { return crowdSample }, c.countMoves) })
}

func (c *crowd) failOver() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	for _, srv := range c.s.cluster.Servers {
		if n := srv.Running(); n != nil {
			if g, ok := n.Store().Group(shardmap.SystemShard); ok && g.Status().Ready && g.TransferLeadership(ctx, "") == nil {
				c.failovers++
				return
			}
		}
	}
}

func (c *crowd) countMoves() {
	moving := make(map[shardmap.ShardID]bool)
	for _, srv := range c.s.cluster.Servers {
		if n := srv.Running(); n != nil {
			for _, g := range n.Store().Groups() {
				if g.Status().Ready && slices.ContainsFunc(g.Record().Replicas, func(r shardmap.Replica) bool { return r.Role == shardmap.Learner }) {
					moving[g.Shard()] = true
				}
			}
		}
	}
	c.atOnce = max(c.atOnce, len(moving))
}

// report adds what the crowd did. The moves that were cut short are left to the controller.
func (c *crowd) report(r *Report) {
	r.MovesAtOnce, r.Failovers = c.atOnce, c.failovers
	for _, m := range c.movers {
		r.Moves += m.done
	}
}
