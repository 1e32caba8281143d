package sim

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/history"
)

// usurp replaces the leaders on a node while their leases are valid. An ordinary election begins too
// late for that.
const usurp fault.Kind = "usurp"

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
