package txn

import (
	"context"
	"errors"
	"slices"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// runDelegated locks the home shard's keys, and lets the only other shard vote, decide and apply in one
// step. The else branch must not write.
func (a *attempt) runDelegated(ctx context.Context, home Shard, own *fragment) (Outcome, error) {
	p := a.plan
	a.decider = p.parts[own.slots].Slot
	fence := a.fences.of(a.decider) // TX7
	res, err := a.begin(ctx, home, own, &state.Step{Kind: state.StepDelegate, Attempt: a.id, Home: a.decider})
	if p.prepared == 0 {
		return a.notBegun(ctx, res, err)
	}
	a.left = intents
	a.opts.Failpoints.Hit(failpoint.TxnDelegated)
	if !p.settled() {
		if res, err = a.askToDecide(ctx, fence, state.MaxTxnRead-res.Step().Vote.Bytes()); err != nil {
			return Outcome{}, err
		}
	}
	step := p.decide()
	committed := step.Written > 0
	if committed {
		a.left = nothing
		a.versions.resolved(step.Parts[own.slots:], res)
		a.opts.Failpoints.Hit(failpoint.TxnDecided)
	}
	step.Kind, step.Attempt, step.Home, step.Parts = state.StepComplete, a.id, a.decider, step.Parts[:own.slots]
	held, err := a.complete(ctx, state.Op{Kind: state.OpStep, Step: step, Request: a.request}, &a.versions)
	switch {
	case committed && err != nil: // TX4
		return Outcome{}, notAppliedEverywhere(err)
	case committed:
		a.left = committedRecord
		a.opts.Failpoints.Hit(failpoint.TxnResolved)
	case err != nil:
		return Outcome{}, aborted(err)
	case !held: // another attempt may have recorded a different answer
		return Outcome{}, aborted(errors.New("its locks were released before its answer was recorded"))
	default:
		a.left = nothing
	}
	return a.outcome(step.Answer, a.versions.ofWrite), nil
}

// askToDecide gets the second vote. The shard has committed if the plan then has anything to write.
func (a *attempt) askToDecide(ctx context.Context, fence uint64, room int) (state.Result, error) {
	p := a.plan
	f, step := p.next(shardmap.Slots), p.decide()
	step.Kind, step.Attempt, step.Home, step.Fence, step.Room, step.Places = state.StepDecide, a.id, a.decider, fence, room, f.then
	step.Else = step.Else || step.Answer.Verdict != state.Applied
	op := f.op(step)
	op.Request = a.request
	locking, cancel := a.whileLocking(ctx)
	defer cancel()
	res, err := a.opts.Shards.Apply(locking, a.decider, func(arc shardmap.Arc) state.Op {
		if !arc.Contains(p.parts[len(p.parts)-1].Slot) { // it has split; this step has no effect and no vote
			return recordStep(state.StepInquire, a.id, a.decider)
		}
		return op
	})
	unanswered := kverr.KindOf(err) == kverr.OutcomeUnknown
	if unanswered {
		a.silent.set(a.opts.Shards.ArcOf(a.decider), true)
	}
	mayCommit := !step.Else && mayWrite(p.txn.Then)
	switch {
	case mayCommit && (unanswered || res.Verdict == state.Committed) && !a.revoke(ctx):
		a.left = nothing // only the deciding shard knows, and recovery asks it
		return res, kverr.New(kverr.OutcomeUnknown, "the commit of the transaction was not acknowledged: %v", err)
	case err != nil:
		return res, aborted(err)
	}
	if a.fences.learn(a.decider, res.Step()); res.Step().Vote == nil {
		return res, errFallBack
	}
	a.addVote(f, res)
	return res, nil
}

// revoke reports whether a decision that was not acknowledged has had no effect and never will.
func (a *attempt) revoke(ctx context.Context) bool {
	ctx, cancel := a.whileLocking(ctx)
	defer cancel()
	if !a.neverCommits(ctx, state.StepFence, a.id, a.decider) {
		return false
	}
	// Recovery may have completed the attempt and deleted its record. Then its locks are gone too.
	release := &state.Step{Kind: state.StepComplete, Attempt: a.id, Parts: []state.Part{{Slot: a.home()}}, Answer: state.Result{Verdict: state.Applied}}
	held, _ := a.complete(ctx, state.Op{Kind: state.OpStep, Step: release}, new(versions))
	return held
}

// complete applies a StepComplete, and reports whether that found the home slot locked. If the shard
// has split, the other slots are resolved first, since a retry is answered once the home slot is (TX4).
func (c *Coordinator) complete(ctx context.Context, op state.Op, seen *versions) (held bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	for parts := op.Step.Parts; ; {
		var first int
		res, err := c.opts.Shards.Apply(ctx, parts[len(parts)-1].Slot, func(arc shardmap.Arc) state.Op {
			step := *op.Step
			first = slices.IndexFunc(parts, func(p state.Part) bool { return p.Slot >= arc.From })
			if step.Parts = parts[first:]; first > 0 {
				step.Kind, step.Answer = state.StepResolve, state.Result{}
				return state.Op{Kind: state.OpStep, Step: &step}
			}
			return state.Op{Kind: state.OpStep, Step: &step, Request: op.Request}
		})
		switch {
		case err == nil:
			if seen.resolved(parts[first:], res); first == 0 {
				return res.Detail.Found, nil
			}
			parts = parts[:first]
		case kverr.KindOf(err) == kverr.Invalid || clock.Sleep(ctx, retryPause) != nil:
			return false, err
		}
	}
}
