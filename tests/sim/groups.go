package sim

import (
	"context"

	"github.com/ringfort/ringfort/tests/workload"
	"github.com/ringfort/ringfort/tests/workload/groups"
)

// consumerGroups is the name of groupLoad.
const consumerGroups = "consumer-groups"

// groupLoad is package groups as a workload. It has its own ledger instead of a history.
type groupLoad struct{ load *groups.Load }

func newGroupLoad(network workload.Network) groupLoad {
	return groupLoad{groups.New(groups.Options{
		Dial: network.Dial, Addresses: network.Addresses(workload.Redis), Workers: queueWorkers, Batch: 3, Think: think.Most,
	})}
}

func (g groupLoad) Work(w *workload.World, stop <-chan struct{}) { g.load.Work(w.Seed, stop) }

func (g groupLoad) Settle(ctx context.Context, _ *workload.World) error { return g.load.Drain(ctx) }

func (g groupLoad) Counts() map[string]int { return g.load.Counts() }
