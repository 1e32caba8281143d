package txn

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// attempt is one run of two-phase commit.
type attempt struct {
	*Coordinator
	id        state.AttemptID
	request   state.RequestID
	deadline  time.Time
	plan      *plan
	requested *plan // what planFailure has replaced, or nil
	versions  versions
	check     RangeCheck // nil without ranges

	asked   []state.Part // the slots that may have an intent
	left    leftover     // when the client is answered
	branch  state.Branch // with onlyLocks
	entered bool         // it has passed the gate for commits
}

type leftover uint8

const (
	nothing         leftover = iota // or nothing that this run may touch
	pendingRecord                   // which will never be committed
	committedRecord                 // whose intents are all resolved
	onlyLocks                       // in other shards, which have nothing to apply
)

func (a *attempt) home() shardmap.Slot { return a.plan.parts[0].Slot }

// errFallBack ends a parallel attempt that an ordered one has to replace.
var errFallBack = errors.New("the shards must be locked in slot order")

var errPaused = errors.New("its deadline expired while a backup had paused commits")

// run locks the home shard first, so that no other shard is locked unless the home has shown a quorum
// (TX11). It returns errFallBack only if it may lock the others in parallel.
func (a *attempt) run(ctx context.Context, home Shard, parallel bool) (Outcome, error) {
	began := time.Now()
	own := a.plan.next(home.Arc().To)
	others := a.byShard(a.plan.parts[own.slots:])
	if 1+len(others) > MaxShards {
		return Outcome{}, kverr.New(kverr.TooLarge, "the keys of the transaction are in %d shards; at most %d are allowed: use fewer keys, or a common hash tag",
			1+len(others), MaxShards)
	}
	if res, err := a.begin(ctx, home, own, a.beginStep(own)); a.plan.prepared == 0 {
		return a.notBegun(ctx, res, err)
	}
	a.left = pendingRecord
	a.opts.Failpoints.Hit(failpoint.TxnBegun)
	if parallel && len(others) > 1 && !a.plan.settled() {
		if err := a.addBallots(a.tryPrepareAll(ctx, others)); err != nil {
			return Outcome{}, err
		}
		a.opts.Failpoints.Hit(failpoint.TxnPrepared)
	}
	for !a.plan.settled() {
		if err := a.prepare(ctx); err != nil {
			return Outcome{}, aborted(err)
		}
		a.opts.Failpoints.Hit(failpoint.TxnPrepared)
	}
	if err := a.checkRanges(ctx, began); err != nil {
		return Outcome{}, err
	}
	if !a.plan.prepaid && a.plan.grows() { // AD2
		return Outcome{}, kverr.New(kverr.NoSpace, "%v", state.NoSpace)
	}
	return a.commit(ctx)
}

func (a *attempt) beginStep(own *fragment) *state.Step {
	kind := state.StepBegin
	if a.check != nil {
		kind = state.StepBeginLocked
	}
	return &state.Step{Kind: kind, Attempt: a.id, Home: a.home(), Parts: slices.Clone(a.plan.parts[own.slots:])}
}

// begin applies the first step in the home shard, and adds its vote to the plan if it has one.
func (a *attempt) begin(ctx context.Context, home Shard, own *fragment, step *state.Step) (state.Result, error) {
	ctx, cancel := context.WithDeadline(ctx, a.deadline)
	defer cancel()
	op := own.op(step)
	op.Request = a.request
	if op.Prepaid { // this step may apply everything, whereas the others only report their growth
		op.Measured = false
	}
	res, err := home.Apply(ctx, op)
	polls := backoff.Policy{First: retryPause, Longest: recoverEvery}
	for n := 1; err == nil && res.Verdict == state.Committed; n++ { // TX4
		if err = clock.Sleep(ctx, polls.Pause(n)); err == nil {
			res, err = home.Apply(ctx, op)
		}
		if err != nil {
			err = kverr.New(kverr.OutcomeUnknown, "an earlier attempt has committed, but not all shards have applied it yet; see kvctl cluster status")
		}
	}
	if err != nil {
		return res, own.renumber(err)
	}
	if res.Step().Vote != nil {
		a.asked = append(a.asked, a.plan.parts[:own.slots]...)
		a.addVote(own, res)
	}
	return res, nil
}

// notBegun ends an attempt whose first step has taken no locks.
func (a *attempt) notBegun(ctx context.Context, res state.Result, err error) (Outcome, error) {
	switch {
	case err != nil:
		return Outcome{}, err
	case res.Verdict == state.Applied && res.Repeated:
		a.plan = cmp.Or(a.requested, a.plan)
		return a.repeat(ctx, res)
	case res.Verdict == state.Applied:
		a.versions.note(res.Step().Arc, res.Version)
	}
	return a.outcome(res, func(shardmap.Slot) uint64 { return res.Version }), nil
}

func (a *attempt) addVote(f *fragment, res state.Result) {
	a.versions.note(res.Step().Arc, res.Version)
	a.plan.add(f, res.Version, res.Step().Vote)
}

// whileLocking bounds the wait for a vote.
func (a *attempt) whileLocking(ctx context.Context) (context.Context, context.CancelFunc) {
	t, commandBytes := a.plan.txn, 0
	for leaf := range (&state.Op{Txn: t}).Leaves() {
		if leaf.Kind == state.OpCollection {
			commandBytes += len(leaf.Value)
		}
	}
	extra := txnsize.ExtraTime(len(t.Compares)+len(t.Then)+len(t.Else), commandBytes)
	return context.WithTimeout(ctx, min(prepareTimeout+extra, time.Until(a.deadline)))
}

// prepare gets the vote of the next shard (TX3). After an error it is not tried again, so a commit
// never relies on a shard that may hold two intents of the attempt, one after the other.
func (a *attempt) prepare(ctx context.Context) error {
	ctx, cancel := a.whileLocking(ctx)
	defer cancel()
	p := a.plan
	var f *fragment
	res, err := a.opts.Shards.Apply(ctx, p.parts[p.prepared].Slot, func(arc shardmap.Arc) state.Op {
		f = p.next(arc.To)
		return f.op(&state.Step{Kind: state.StepPrepare, Attempt: a.id, Home: a.home()})
	})
	switch {
	case kverr.KindOf(err) == kverr.OutcomeUnknown:
		a.asked = p.parts[:p.prepared+f.slots]
	case err != nil:
	case res.Verdict == state.TxnTooLarge:
		p.read = state.MaxTxnRead + 1
	default:
		a.asked = p.parts[:p.prepared+f.slots]
		a.addVote(f, res)
	}
	return f.renumber(err)
}

// aborted is the error of an attempt that will not be committed. The client must not take another
// shard's refusal for a redirect, nor its silence for an unknown outcome.
func aborted(cause error) error {
	e := kverr.New(kverr.Unavailable, "the transaction was aborted and can be retried: %v", cause)
	if refusal, ok := errors.AsType[*kverr.Error](cause); ok {
		e.Shard, e.RetryAfter = refusal.Shard, refusal.RetryAfter
		if refusal.Kind == kverr.Internal || refusal.Kind == kverr.Conflict {
			return refusal // a retry would meet the same fault, or be outdated too
		}
		if refusal.Kind == kverr.Overloaded || refusal.Kind == kverr.NoSpace {
			e.Kind, e.Err = refusal.Kind, refusal.Err
		}
	}
	return e
}

func notAppliedEverywhere(cause error) error {
	return kverr.New(kverr.OutcomeUnknown, "the transaction has committed, but not all shards have applied it yet: %v", cause)
}

func (a *attempt) commit(ctx context.Context) (Outcome, error) {
	step := a.plan.decide()
	step.Attempt, step.Home = a.id, a.home()
	if step.Written > 0 && !a.entered {
		if a.entered = a.commits.enter(ctx, a.deadline); !a.entered {
			return Outcome{}, aborted(errPaused)
		}
	}
	res, err := a.applyAtHome(ctx, state.Op{Kind: state.OpStep, Step: step, Request: a.request})
	switch {
	case kverr.KindOf(err) == kverr.OutcomeUnknown || res.Verdict == state.Committed:
		a.left = nothing // the record says what to do, and recovery reads it
		return Outcome{}, kverr.New(kverr.OutcomeUnknown, "the commit of the transaction was not acknowledged: %v", err)
	case err != nil:
		return Outcome{}, aborted(err)
	case res.Verdict == state.Aborted:
		return Outcome{}, aborted(errors.New("the leader of its home shard has changed, or its request id is no longer valid"))
	}
	a.left = nothing
	a.opts.Failpoints.Hit(failpoint.TxnCommitted)
	rest := a.versions.resolved(step.Parts, res)
	if slices.ContainsFunc(rest, applies) {
		if err := a.resolve(ctx, a.id, rest, step.Branch, &a.versions); err != nil { // TX4
			return Outcome{}, notAppliedEverywhere(err)
		}
		a.left = committedRecord
	} else { // the votes have given the session its versions
		a.left, a.asked, a.branch = onlyLocks, rest, step.Branch
	}
	a.opts.Failpoints.Hit(failpoint.TxnResolved)
	out, branch := a.outcome(step.Answer, a.versions.ofWrite), a.plan.branch(a.plan.failed > 0)
	out.Rewritten = state.EstimateRewritten(branch.ops, a.plan.read, branch.bytes)
	return out, nil
}

// repeat answers a request that an earlier attempt has applied. Resolving this attempt, which applies
// nothing, gets a version from each shard that is at least that of the earlier writes.
func (a *attempt) repeat(ctx context.Context, res state.Result) (Outcome, error) {
	rest := a.versions.resolved(a.plan.parts, res)
	for i := range rest {
		rest[i].Version = state.Unresolved // so that a shard that does not answer is an error
	}
	if err := a.resolve(ctx, a.id, rest, state.Branch{}, &a.versions); err != nil {
		return Outcome{}, kverr.New(kverr.OutcomeUnknown, "an earlier attempt has applied the transaction, but its versions are not available: %v", err)
	}
	return a.outcome(res, a.versions.ofWrite), nil
}

func (a *attempt) outcome(res state.Result, versionOf func(shardmap.Slot) uint64) Outcome {
	out := Outcome{Result: res}
	if res.Verdict.Decided() {
		out.Version, out.Versions = 0, a.versions.arcs
	}
	if res.Verdict == state.Applied {
		out.VersionsLost = !a.plan.stamp(res.Detail, versionOf)
	}
	return out
}

// cleanUp runs after the client has its answer, or before a fallback. What it cannot do is left to recovery.
func (a *attempt) cleanUp(ctx context.Context) {
	switch a.left {
	case pendingRecord:
		res, _ := a.applyAtHome(ctx, recordStep(state.StepAbort, a.id, a.home()))
		var done shardmap.Arc
		if res.Verdict == state.Applied && res.Detail.Found {
			done = res.Step().Arc
		}
		a.unlock(ctx, a.id, a.asked, done) // TX2: nobody else can commit it
	case onlyLocks:
		_ = a.resolve(ctx, a.id, a.asked, a.branch, new(versions)) // nothing is to be applied, so it cannot fail
	case committedRecord:
		a.opts.Failpoints.Hit(failpoint.TxnAnswered)
		_, _ = a.applyAtHome(ctx, recordStep(state.StepForget, a.id, a.home()))
	}
	if a.entered {
		a.commits.leave()
	}
}

// cleanUpInTime cleans up before a fallback, while the client still waits. It reports false if the
// deadline has passed, in which case cleanUp must finish the work.
func (a *attempt) cleanUpInTime(ctx context.Context) bool {
	ctx, cancel := context.WithDeadline(ctx, a.deadline)
	defer cancel()
	a.cleanUp(ctx)
	return time.Now().Before(a.deadline)
}

func recordStep(kind state.StepKind, attempt state.AttemptID, home shardmap.Slot) state.Op {
	return state.Op{Kind: state.OpStep, Step: &state.Step{Kind: kind, Attempt: attempt, Home: home}}
}

func (c *Coordinator) applyAtHome(ctx context.Context, op state.Op) (state.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	return c.opts.Shards.Apply(ctx, op.Step.Home, func(shardmap.Arc) state.Op { return op })
}
