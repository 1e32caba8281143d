package sim

import (
	"math/rand/v2"
	"time"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/workload"
)

const (
	// diskRollback copies a running node's disk. At its end, the node crashes and returns with the copy.
	diskRollback fault.Kind = "disk rollback"
	// rollbackOutage lets both other nodes get all that the node has acknowledged, so nothing is lost.
	rollbackOutage = 5 * time.Second
)

// newRollbackPlan takes one node back to a moment at which transactions were open. It returns with
// intents and records of transactions that have long ended, and is then given leaderships.
func newRollbackPlan(seed uint64) Plan {
	rng := rand.New(rand.NewPCG(seed, 0x2011))
	step := fault.Step{
		Kind: diskRollback, Nodes: []int{rng.IntN(factor)},
		At: between(rng, time.Second, 2*time.Second), For: between(rng, 50*time.Millisecond, 3*time.Second),
	}
	return Plan{
		Seed: seed, Nodes: factor, Shards: 4, Clients: 1, Sluggish: -1, Length: step.End() + rollbackOutage + 2*breath,
		Loads: workload.CrossNames(), NoMirrors: true, ApplyDelay: 10 * time.Millisecond, SplitPause: forever,
		Storage: storagePlan{TinyLogs: rng.IntN(2) == 0}, Steps: []fault.Step{step},
	}
}

func (s *scenario) rollBack(step fault.Step) {
	srv := s.cluster.Servers[step.Nodes[0]]
	for unfinishedTransactions(s.cluster.Servers[srv.Index:srv.Index+1]) == nil {
		if s.work.Now() > s.plan.Length {
			s.t.Error("no transaction was ever open on the node to be rolled back")
			return
		}
		time.Sleep(time.Millisecond)
	}
	image := srv.Image()
	step.At = s.work.Now()
	outage := fault.Step{At: step.End(), For: rollbackOutage, Nodes: step.Nodes}
	s.after(step, func() error {
		err := s.crash(outage, 0)
		srv.SetImage(image)
		srv.Configure(func(c *config.Config) { c.AllowStaleData = true })
		return err
	})
	s.after(fault.Step{At: outage.End(), For: breath}, func() error {
		s.transfer(srv.Node())
		return nil
	})
}
