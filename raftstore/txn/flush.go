package txn

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file empties databases with a transaction that locks them as a whole (docs/design/transactions.md).

const (
	// flushLockTimeout is how long a flush holds its locks while a shard does not vote. Recovery leaves it
	// alone for as long, because its coordinator need not lead its home shard.
	flushLockTimeout = 3 * time.Second
	// flushTimeout bounds the attempts of a flush, and then the wait for its shards to apply it.
	flushTimeout = 10 * time.Second
)

// errTryAgain ends an attempt that has met an obstacle which soon passes.
var errTryAgain = errors.New("another flush, a split or an election has interfered")

// Flush deletes all keys of some databases in some slots at one moment. The arcs must be sorted and
// disjoint. It gives up everything when ctx ends. An error of any kind but OutcomeUnknown means that
// nothing was deleted or will be.
func (c *Coordinator) Flush(ctx context.Context, databases state.Databases, slots []shardmap.Arc) error {
	if len(slots) == 0 {
		return nil
	}
	deadline := time.Now().Add(flushTimeout)
	retries := backoff.Policy{First: retryPause, Longest: time.Second}
	for failures := 1; ; failures++ {
		f := &flush{attempt: attempt{Coordinator: c, id: c.newAttempt(), deadline: deadline}, databases: databases}
		err := f.run(ctx, slots)
		f.cleanUp(ctx)
		c.release(f.id)
		pause := retries.Pause(failures)
		switch {
		case err == nil, kverr.KindOf(err) == kverr.OutcomeUnknown && f.entered, kverr.KindOf(err) == kverr.WrongCluster:
			return err
		case !errors.Is(err, errTryAgain), time.Until(deadline) < pause, clock.Sleep(ctx, pause) != nil:
			return kverr.New(kverr.Unavailable, "nothing was flushed; the command can be retried: %v", err)
		}
	}
}

// flush is one attempt at a Flush.
type flush struct {
	attempt
	databases state.Databases
	pieces    []flushPiece // in slot order; the first is in the home shard
}

// flushPiece is slots of one shard, and the vote on them.
type flushPiece struct {
	slots   shardmap.Arc
	voted   bool
	version uint64 // of its lock
	written int    // how many of the slots have keys
}

func (f *flush) run(ctx context.Context, slots []shardmap.Arc) error {
	if err := f.findPieces(ctx, slots); err != nil {
		return err
	}
	if err := f.lockAll(ctx); err != nil {
		return err
	}
	f.opts.Failpoints.Hit(failpoint.TxnPrepared)
	return f.commit(ctx)
}

// findPieces has every shard apply a step, so that a flush which is bound to fail locks nothing.
func (f *flush) findPieces(ctx context.Context, slots []shardmap.Arc) error {
	var expected []shardmap.Arc
	for _, rest := range slots {
		for rest.Valid() {
			end := min(rest.To, max(rest.From+1, f.opts.Shards.ArcOf(rest.From).To))
			expected = append(expected, shardmap.Arc{From: rest.From, To: end})
			rest.From = end
		}
	}
	ctx, cancel := context.WithDeadline(ctx, f.deadline)
	defer cancel()
	found := make([][]flushPiece, len(expected))
	var asking errgroup.Group
	for i, rest := range expected {
		asking.Go(func() error {
			for rest.Valid() {
				res, err := f.applyAtHome(ctx, recordStep(state.StepInquire, f.id, rest.From))
				if err != nil {
					return err
				}
				end := min(rest.To, res.Step().Arc.To)
				found[i] = append(found[i], flushPiece{slots: shardmap.Arc{From: rest.From, To: end}})
				rest.From = end
			}
			return nil
		})
	}
	err := asking.Wait()
	f.pieces = slices.Concat(found...)
	return passing(err)
}

// passing marks the errors of a step after which another attempt is worth its locks.
func passing(err error) error {
	if kind := kverr.KindOf(err); kind == kverr.OutcomeUnknown || kind == kverr.Overloaded {
		return errors.Join(errTryAgain, err)
	}
	return err
}

// lockAll writes the record before any other shard is locked (TX1).
func (f *flush) lockAll(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, flushLockTimeout)
	defer cancel()
	parts := make([]state.Part, len(f.pieces))
	for i, p := range f.pieces {
		parts[i].Slot = p.slots.From
	}
	f.plan = &plan{parts: parts}
	f.left, f.asked = pendingRecord, parts[:1]
	if err := f.lock(ctx, &f.pieces[0], state.Step{Kind: state.StepBeginFlush, Parts: parts}); err != nil {
		return passing(err)
	}
	f.opts.Failpoints.Hit(failpoint.TxnBegun)
	f.asked = parts
	// A refusal does not cancel the other steps, whose locks could otherwise follow their release.
	var locking errgroup.Group
	for i := range f.pieces {
		locking.Go(func() error { return f.awaitVote(ctx, &f.pieces[i]) })
	}
	return locking.Wait()
}

// awaitVote asks again until the transactions that had locks before the flush have ended.
func (f *flush) awaitVote(ctx context.Context, p *flushPiece) error {
	polls := backoff.Policy{First: time.Millisecond, Longest: recoverEvery}
	for n := 1; !p.voted; n++ {
		err := f.lock(ctx, p, state.Step{Kind: state.StepLockFlush})
		if err != nil && !errors.Is(err, kverr.OutcomeUnknown) && !errors.Is(err, kverr.Overloaded) {
			return err
		}
		if !p.voted && clock.Sleep(ctx, polls.Pause(n)) != nil {
			return cmp.Or(err, errors.New("a transaction has kept its locks for too long; see kvctl cluster status"))
		}
	}
	return nil
}

func (f *flush) lock(ctx context.Context, p *flushPiece, step state.Step) error {
	step.Attempt, step.Home = f.id, f.home()
	split := false
	res, err := f.opts.Shards.Apply(ctx, p.slots.From, func(arc shardmap.Arc) state.Op {
		own := step
		own.Flush = &state.Flush{Databases: f.databases, Slots: shardmap.Arc{From: p.slots.From, To: min(p.slots.To, arc.To)}}
		split = arc.To < p.slots.To
		return state.Op{Kind: state.OpStep, Step: &own}
	})
	switch {
	case split:
		return errTryAgain
	case err != nil:
		return err
	case res.Verdict != state.Applied:
		return errTryAgain
	}
	p.voted, p.written = res.Step().Vote != nil, res.Step().Applied
	p.version = uint64(res.Detail.Number)
	return nil
}

func (f *flush) commit(ctx context.Context) error {
	step := &state.Step{Kind: state.StepCommit, Attempt: f.id, Home: f.home(), Answer: state.Result{Verdict: state.Applied}}
	for _, p := range f.pieces {
		step.Parts = append(step.Parts, state.Part{Slot: p.slots.From, Version: p.version})
		step.Written += p.written
	}
	f.entered = f.commits.enter(ctx, f.deadline)
	if !f.entered {
		return errPaused
	}
	res, err := f.applyAtHome(ctx, state.Op{Kind: state.OpStep, Step: step})
	switch {
	case kverr.KindOf(err) == kverr.OutcomeUnknown || res.Verdict == state.Committed:
		f.left = nothing // the record says what to do, and recovery reads it
		return kverr.New(kverr.OutcomeUnknown, "the flush was not acknowledged; it takes effect in all shards or in none: %v", err)
	case err != nil:
		return err
	case res.Verdict == state.Aborted:
		return errTryAgain
	}
	f.left = nothing
	f.opts.Failpoints.Hit(failpoint.TxnCommitted)
	return f.applyRest(ctx, f.versions.resolved(step.Parts, res), step.Branch)
}

// applyRest resolves the parts outside the home shard. A shard with many keys may need several timeouts.
func (f *flush) applyRest(ctx context.Context, rest []state.Part, branch state.Branch) error {
	if len(rest) == 0 {
		return nil
	}
	for deadline := time.Now().Add(flushTimeout); ; {
		err := f.resolve(ctx, f.id, rest, branch, &f.versions)
		if err == nil {
			f.left = committedRecord
			return nil
		}
		if time.Now().After(deadline) || clock.Sleep(ctx, retryPause) != nil {
			return kverr.New(kverr.OutcomeUnknown, "the flush has committed, but not all shards have applied it yet: %v", err)
		}
	}
}
