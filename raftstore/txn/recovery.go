package txn

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// recoverEvery is how often leaders look for abandoned transactions, while there are any open ones.
	recoverEvery = 100 * time.Millisecond
	// inquireAfter is the age from which a shard asks the home of an intent whether it still counts.
	inquireAfter = time.Second
	// decisionPasses is for how many passes a delegated decision is left to its coordinator, which may run
	// on another node and needs the versions of the writes.
	decisionPasses = 10
	// maxRecoveries bounds the records that a node finishes at the same time, and likewise its inquiries.
	maxRecoveries = 256
)

// Recover finishes the transactions that coordinators have left in the shards that this node leads,
// until ctx ends. Whatever fails is found again on the next pass.
func (c *Coordinator) Recover(ctx context.Context) {
	// Records that wait for an unavailable shard must leave room for the inquiries of the other shards.
	var records, inquiries errgroup.Group
	records.SetLimit(maxRecoveries)
	inquiries.SetLimit(maxRecoveries)
	defer func() { _, _ = records.Wait(), inquiries.Wait() }() // the tasks return no errors
	start := func(running *errgroup.Group, attempt state.AttemptID, task func() (done bool)) {
		if c.claim(attempt) && !running.TryGo(func() error {
			defer c.release(attempt)
			if task() {
				c.counts.recovered.Add(1)
			}
			return nil
		}) {
			c.release(attempt)
		}
	}
	var passes map[state.AttemptID]int // how many have found each record
	for c.awaitPass(ctx) {
		earlier := passes
		passes = make(map[state.AttemptID]int)
		led := slices.DeleteFunc(c.opts.Locks.Busy(), func(t *locks.Table) bool { return !t.Leads() })
		// Records go first. An inquiry about an intent claims the same attempt, and cannot finish it.
		for _, table := range led {
			for _, r := range table.Records() {
				if table.IsRecentFlush(r.Attempt, flushLockTimeout) && !r.Committed {
					continue
				}
				if passes[r.Attempt] = earlier[r.Attempt] + 1; r.Completion == nil || passes[r.Attempt] >= decisionPasses {
					start(&records, r.Attempt, func() bool { return c.finish(ctx, r) })
				}
			}
		}
		for _, table := range led {
			for attempt, intents := range oldIntents(table) {
				start(&inquiries, attempt, func() bool { return c.releaseOrphans(ctx, intents) })
			}
		}
	}
}

// awaitPass waits until it is time to look, and reports false when ctx has ended.
func (c *Coordinator) awaitPass(ctx context.Context) bool {
	if len(c.opts.Locks.Busy()) == 0 {
		select {
		case <-c.opts.Locks.Opened():
		case <-ctx.Done():
		}
	}
	return clock.Sleep(ctx, recoverEvery) == nil && ctx.Err() == nil
}

// finish aborts a pending transaction and completes a committed one. Its coordinator may still run on
// another node; the home's log orders the two (TX2).
func (c *Coordinator) finish(ctx context.Context, r *state.TxnRecord) (done bool) {
	kind := state.StepAbort
	if r.Committed {
		if kind = state.StepForget; c.applyRest(ctx, r) != nil {
			return false // TX1
		}
	}
	res, err := c.applyAtHome(ctx, recordStep(kind, r.Attempt, r.Home))
	if err != nil || res.Verdict != state.Applied || !res.Detail.Found {
		return false
	}
	if !r.Committed {
		c.unlock(ctx, r.Attempt, r.Parts, res.Step().Arc)
	}
	return true
}

// applyRest applies the parts of a committed transaction that are outside the shard that decided it.
func (c *Coordinator) applyRest(ctx context.Context, r *state.TxnRecord) error {
	if r.Completion == nil {
		return c.resolve(ctx, r.Attempt, r.Parts, r.Branch, new(versions))
	}
	op, err := state.DecodeStep(r.Completion)
	if err == nil {
		_, err = c.complete(ctx, op, new(versions))
	}
	return err
}

// neverCommits reports whether an inquiry finds no record, so that the attempt's remaining intents must
// not be applied. It goes through the deciding shard's log, so a deposed leader cannot answer it.
func (c *Coordinator) neverCommits(ctx context.Context, inquiry state.StepKind, attempt state.AttemptID, decider shardmap.Slot) bool {
	res, err := c.applyAtHome(ctx, recordStep(inquiry, attempt, decider))
	return err == nil && !res.Detail.Found
}

func oldIntents(table *locks.Table) map[state.AttemptID][]*state.Intent {
	byAttempt := make(map[state.AttemptID][]*state.Intent)
	for _, intent := range table.OlderThan(inquireAfter) {
		byAttempt[intent.Attempt] = append(byAttempt[intent.Attempt], intent)
	}
	return byAttempt
}

// releaseOrphans releases the intents of one attempt if it has no record (TX1). Their age alone proves
// nothing.
func (c *Coordinator) releaseOrphans(ctx context.Context, intents []*state.Intent) (done bool) {
	attempt, inquiry := intents[0].Attempt, state.StepInquire
	if intents[0].Early { // TX7; any other intent shows that the record has been written
		inquiry = state.StepFence
	}
	if !c.neverCommits(ctx, inquiry, attempt, intents[0].Home) {
		return false
	}
	parts := make([]state.Part, len(intents))
	for i, intent := range intents {
		parts[i].Slot = intent.Slot
	}
	slices.SortFunc(parts, func(a, b state.Part) int { return cmp.Compare(a.Slot, b.Slot) })
	c.unlock(ctx, attempt, slices.Compact(parts), shardmap.Arc{})
	return true
}
