package keyindex

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// pollEvery is how soon new work is noticed, and retryEvery how soon a failed job is repeated.
	pollEvery  = 500 * time.Millisecond
	retryEvery = 5 * time.Second
	// buildSlots is how many slots one job covers, and so how much work a restart can lose.
	buildSlots = 256
)

// Run does the background work until ctx ends.
func (ix *Index) Run(ctx context.Context) {
	poll := time.Tick(pollEvery) // unlike a timer, it stays in step with the store's other ticks
	for ctx.Err() == nil {
		worked, err := ix.step(ctx)
		again := poll
		switch {
		case errors.Is(err, errInterrupted) || ctx.Err() != nil:
			continue
		case err != nil:
			ix.opts.Logger.Warn("could not update the key index; will retry", "err", err)
			again = time.After(retryEvery)
		case worked && ix.opts.Idle(): // on a virtual clock, no fault could interrupt a build that takes no time
			again = time.After(shortestRest)
		case worked:
			continue
		}
		select {
		case <-ctx.Done():
		case <-ix.wake:
		case <-again:
		}
	}
}

// step runs the most urgent job, and reports whether there was one that could run.
func (ix *Index) step(ctx context.Context) (worked bool, err error) {
	if ix.damaged.Load() {
		return ix.discard(ctx)
	}
	// A batch without entries could add a key behind the builder.
	if !ix.batches.all(true) || ix.opts.Paused() {
		return false, nil
	}
	if err := ix.withdrawRemoved(ctx); err != nil {
		return false, err
	}
	rec := ix.record.Load()
	if missing := ix.opts.Wanted().without(rec.covered).without(rec.stale); !missing.empty() {
		return true, ix.build(ctx, missing.firstArc(buildSlots))
	}
	if !rec.stale.empty() {
		return true, ix.sweep(ctx)
	}
	return false, nil
}

// build writes the entries of an arc and covers it. Keys that are written meanwhile get their
// entries from their own batches. One that is deleted meanwhile may keep an extra entry.
func (ix *Index) build(ctx context.Context, arc shardmap.Arc) error {
	var slots Slots
	slots.Add(arc)
	if _, err := ix.claim(ctx, func(rec *record) Slots { return slots.without(rec.stale) }); err != nil {
		return err
	}
	defer ix.deleted.Store(nil)
	var run sortedRun
	for from, to := state.Span(arc); from != nil; {
		var err error
		if from, err = ix.readRun(ctx, &run, from, to); err == nil {
			err = ix.writeRun(ctx, &run)
		}
		if err != nil {
			return fmt.Errorf("index slots %s: %w", arc, err)
		}
	}
	return ix.finish(ctx, func(rec *record) { rec.covered = rec.covered.with(ix.claimed) })
}

// sweep deletes all entries of the stale slots in one pass over the index. That includes entries
// of live keys, if a replica has returned. The builder writes those again, which is cheaper than
// looking up every key and needs no coordination with the apply loops.
func (ix *Index) sweep(ctx context.Context) error {
	stale, err := ix.claim(ctx, func(rec *record) Slots { return rec.stale })
	if err != nil {
		return err
	}
	from, to := Span(nil, nil)
	err = ix.walk(ctx, from, to, func(b *statedb.Batch, entry []byte) error {
		if !stale.Has(shardmap.SlotOf(UserKey(entry))) {
			return nil
		}
		return b.Delete(entry)
	})
	if err != nil {
		return fmt.Errorf("sweep: %w", err)
	}
	return ix.finish(ctx, func(rec *record) { rec.stale = rec.stale.without(ix.claimed) })
}

// claim begins a job on some slots. Replace takes a slot away from the job.
func (ix *Index) claim(ctx context.Context, choose func(*record) Slots) (slots Slots, err error) {
	err = ix.inTurn(ctx, func() error {
		slots = choose(ix.record.Load())
		ix.claimed = slots
		return nil
	})
	return slots, err
}

// finish records the outcome of a job.
func (ix *Index) finish(ctx context.Context, update func(*record)) error {
	return ix.inTurn(ctx, func() error {
		rec := *ix.record.Load()
		update(&rec)
		return ix.save(rec)
	})
}

// discard drops a damaged index without reading it. An excise must not overlap a memtable, so
// batches stop writing entries first. It reports false while older batches are still open.
func (ix *Index) discard(ctx context.Context) (done bool, err error) {
	err = ix.inTurn(ctx, func() error {
		if err := ix.withdraw(allStale()); err != nil {
			return err
		}
		if ix.batches.indexing.Store(false); !ix.batches.all(false) {
			return nil
		}
		if err := ix.opts.Flush(ctx); err != nil {
			return err
		}
		from, to := Bounds()
		if err := ix.db.Excise(context.WithoutCancel(ctx), from, to); err != nil {
			return err
		}
		ix.record.Store(new(record))
		ix.batches.indexing.Store(true)
		ix.damaged.Store(false)
		ix.unflushed, done = false, true
		return nil
	})
	return done, err
}
