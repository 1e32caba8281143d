package txn

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file coordinates like 0.4.0. Shards still apply and recover the attempts that it has left on disk.

// intents is the leftover of an attempt that has locks and no record.
const intents = committedRecord + 1

type releasedAttempt struct {
	*attempt
	world   *world
	decider shardmap.Slot // its shard keeps the record
}

func inMixedWorld(t *testing.T, test func(*testing.T, *world)) {
	inWorld(t, func(t *testing.T, w *world) {
		w.released = true
		test(t, w)
	})
}

// Run is Coordinator.Run, with a first attempt as in 0.4.0 if the world asks for that.
func (w *world) Run(ctx context.Context, home Shard, op state.Op, deadline time.Time, answer func(Outcome, error)) {
	if slots := op.Txn.Slots(); w.released && !home.Arc().Contains(slots[len(slots)-1]) {
		a := &releasedAttempt{world: w, decider: slots[0],
			attempt: &attempt{Coordinator: w.Coordinator, id: w.newAttempt(), request: op.Request, deadline: deadline, plan: newPlan(op.Txn)}}
		out, err := a.run(ctx, home)
		a.cleanUp(ctx)
		if !errors.Is(err, errFallBack) && out.Verdict != state.Aborted {
			answer(out, err)
			return
		}
		w.counts.fallbacks.Add(1)
	}
	w.RunChecked(ctx, home, op, nil, deadline, answer)
}

// RunChecked is Coordinator.RunChecked, but begins with an ordered attempt unless the world is parallel.
func (w *world) RunChecked(ctx context.Context, home Shard, op state.Op, check RangeCheck, deadline time.Time, answer func(Outcome, error)) {
	if w.parallel {
		w.Coordinator.RunChecked(ctx, home, op, check, deadline, answer)
	} else {
		w.runAttempts(ctx, home, op, check, false, deadline, answer)
	}
}

func (a *releasedAttempt) fenceOf(slot shardmap.Slot) uint64 {
	return a.world.entry(slot, recordStep(state.StepInquire, a.id, slot))[0].Step().Fence
}

func (a *releasedAttempt) cleanUp(ctx context.Context) {
	switch a.left {
	case intents:
		a.unlock(ctx, a.id, a.asked, shardmap.Arc{})
	case committedRecord:
		_, _ = a.applyAtHome(ctx, recordStep(state.StepForget, a.id, a.decider))
		a.left = nothing
	}
	a.attempt.cleanUp(ctx)
	a.release(a.id)
}

// run lets the prepares of a parallel attempt arrive before its begin.
func (a *releasedAttempt) run(ctx context.Context, home Shard) (Outcome, error) {
	own := a.plan.next(home.Arc().To)
	others := a.byShard(a.plan.parts[own.slots:])
	if len(others) == 1 && !mayWrite(a.plan.txn.Else) {
		return a.runDelegated(ctx, home, own)
	}
	begin := a.beginStep(own)
	begin.Kind, begin.Fence, begin.Room = state.StepTryBegin, a.fenceOf(a.home()), state.MaxTxnRead
	ballots := a.tryPrepareAll(ctx, others)
	res, err := a.begin(ctx, home, own, begin)
	if a.plan.prepared == 0 {
		a.left, a.asked = intents, a.plan.parts[own.slots:]
		return a.notBegun(ctx, res, err)
	}
	a.left = pendingRecord
	if err := a.addBallots(ballots); err != nil {
		return Outcome{}, err
	}
	return a.commit(ctx)
}

// runDelegated locks the home shard's keys, and lets the only other shard vote, decide and apply in one
// step. The else branch must not write.
func (a *releasedAttempt) runDelegated(ctx context.Context, home Shard, own *fragment) (Outcome, error) {
	p := a.plan
	a.decider = p.parts[own.slots].Slot
	fence := a.fenceOf(a.decider) // TX7
	res, err := a.begin(ctx, home, own, &state.Step{Kind: state.StepDelegate, Attempt: a.id, Home: a.decider})
	if p.prepared == 0 {
		return a.notBegun(ctx, res, err)
	}
	a.left = intents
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
	}
	step.Kind, step.Attempt, step.Home, step.Parts = state.StepComplete, a.id, a.decider, step.Parts[:own.slots]
	held, err := a.complete(ctx, state.Op{Kind: state.OpStep, Step: step, Request: a.request}, &a.versions)
	switch {
	case committed && err != nil: // TX4
		return Outcome{}, notAppliedEverywhere(err)
	case committed:
		a.left = committedRecord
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
func (a *releasedAttempt) askToDecide(ctx context.Context, fence uint64, room int) (state.Result, error) {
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
	mayCommit := !step.Else && mayWrite(p.txn.Then)
	switch {
	case mayCommit && (unanswered || res.Verdict == state.Committed) && !a.revoke(ctx):
		a.left = nothing // only the deciding shard knows, and recovery asks it
		return res, kverr.New(kverr.OutcomeUnknown, "the commit of the transaction was not acknowledged: %v", err)
	case err != nil:
		return res, aborted(err)
	}
	if res.Step().Vote == nil {
		return res, errFallBack
	}
	a.addVote(f, res)
	return res, nil
}

// revoke reports whether a decision that was not acknowledged has had no effect and never will.
func (a *releasedAttempt) revoke(ctx context.Context) bool {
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

// mayWrite reports whether a branch has anything but gets.
func mayWrite(branch []state.Op) bool {
	return slices.ContainsFunc(branch, func(op state.Op) bool { return op.Kind != state.OpGet })
}
