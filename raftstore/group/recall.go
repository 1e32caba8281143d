package group

import (
	"context"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
)

// Recall returns what earlier attempts of some operations have left, as [state.Machine.Recall] does, and the
// shard's version. It writes nothing. inFlight has an entry for each of their requests, which is true if the
// caller has another attempt of it in flight. Only a leader that confirms its quorum answers (AD9).
func (g *Group) Recall(ctx context.Context, ops []state.Op, inFlight map[state.RequestKey]bool) ([]state.Result, uint64, error) {
	// An attempt moves from the caller to the proposals, and on to the machine, so this order misses none.
	g.writes.Proposals().MarkOpen(inFlight)
	if err := g.reads.AwaitLeadership(ctx); err != nil {
		return nil, 0, err
	}
	select {
	case g.machineTurn <- struct{}{}:
		defer func() { <-g.machineTurn }()
	case <-ctx.Done():
		return nil, 0, kverr.New(kverr.Deadline, "shard %d was too busy to look for an earlier attempt of the write", g.shard)
	}
	results := make([]state.Result, len(ops))
	for i := range ops {
		res, err := g.machine.Recall(statedb.Read(g.engine.State()), &ops[i])
		if err != nil {
			return nil, 0, err
		}
		if res.Verdict == state.NoSpace && inFlight[ops[i].Request.Key()] {
			res = state.Result{Verdict: state.Unsettled}
		}
		results[i] = res
	}
	return results, g.machine.LastVersion(), nil
}
