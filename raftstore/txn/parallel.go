package txn

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// ballot is what came of the prepares for one group of slots. It has several votes if their shard has split.
type ballot struct {
	fragments []*fragment
	results   []state.Result
	asked     []state.Part // the slots that may have an intent
	err       error
}

// tryPrepareAll sends all prepares at once. None of them waits for a lock (TX3).
func (a *attempt) tryPrepareAll(ctx context.Context, others [][]state.Part) []ballot {
	ballots := make([]ballot, len(others))
	var running sync.WaitGroup
	for i, parts := range others {
		// All votes are in memory at once, so they share the room of one.
		running.Go(func() { ballots[i] = a.tryPrepare(ctx, parts, state.MaxTxnRead/len(others)) })
	}
	running.Wait()
	return ballots
}

// addBallots adds the votes to the plan if all shards have voted.
func (a *attempt) addBallots(ballots []ballot) error {
	var refusal error
	for _, b := range ballots {
		a.asked = append(a.asked, b.asked...)
		if refusal == nil || errors.Is(refusal, errFallBack) { // a fallback would meet a failed shard again
			refusal = cmp.Or(b.err, refusal)
		}
	}
	if refusal != nil {
		return refusal
	}
	for _, b := range ballots {
		for i, f := range b.fragments {
			a.addVote(f, b.results[i])
		}
	}
	return nil
}

// tryPrepare gets the votes on some slots, or stops at the first shard that does not vote.
func (a *attempt) tryPrepare(ctx context.Context, parts []state.Part, room int) (b ballot) {
	ctx, cancel := a.whileLocking(ctx)
	defer cancel()
	for len(b.asked) < len(parts) && b.err == nil {
		open := parts[len(b.asked):]
		var f *fragment
		res, err := a.opts.Shards.Apply(ctx, open[0].Slot, func(arc shardmap.Arc) state.Op {
			f = a.plan.fragment(open, arc.To)
			return f.op(&state.Step{Kind: state.StepTryPrepare, Attempt: a.id, Home: a.home(), Room: room})
		})
		switch {
		case kverr.KindOf(err) == kverr.OutcomeUnknown:
			b.asked, b.err = append(b.asked, open[:f.slots]...), aborted(err)
		case err != nil:
			b.err = aborted(f.renumber(err))
		case res.Verdict != state.Applied:
			b.err = errFallBack
		default:
			b.asked, b.fragments, b.results = append(b.asked, open[:f.slots]...), append(b.fragments, f), append(b.results, res)
			room -= res.Step().Vote.Bytes()
		}
	}
	return b
}
