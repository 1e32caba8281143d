package client

import (
	"context"
	"fmt"
	"time"
)

// View is like [Client.Update] for a function that only reads. All keys and ranges that a run reads were as it
// sees them at one moment during the call.
// A write fails with [ErrInvalid]. View accepts [WithSession] and [Explain].
//
// If changes end a run, the next one reads from snapshots. Writers may wait while those are
// opened, but not while the function runs. It can then take as long as it keeps reading.
// A View has no limit on its size.
// If you know the keys beforehand, [Client.Snapshot] needs no function and never repeats anything.
//
// A deadline should allow for two runs. Without one, the client's timeout bounds each read and the waits
// between the runs, and the first four runs do not count toward it.
func (c *Client) View(ctx context.Context, fn func(tx *Tx) error, opts ...ReadOption) (err error) {
	ctx, t := c.trace(ctx, verbView, 0)
	defer t.end(nil, &err)
	bounded, cancel := c.withTimeout(ctx)
	v := view{caller: ctx, ctx: bounded, cancel: cancel}
	defer func() { v.cancel() }()
	asRead := writeOption(func(p *params) {
		for _, opt := range opts {
			opt.read(p)
		}
	})
	if err := v.init(bounded, c, verbView, &t, []WriteOption{asRead}); err != nil {
		return err
	}
	defer v.end()
	for {
		changed, fnErr, err := v.try(fn)
		if err == nil && changed == "" {
			return fnErr
		}
		if err == nil {
			v.facts = v.factsOf(v.last)
			v.noteConflict(changed)
			err = v.applyRemedy(v.ctx)
		}
		if err != nil {
			return v.explain(err, v.advise())
		}
	}
}

const freeViewRuns = 4

// view is the state of one call of View that outlives a run of its function.
type view struct {
	runner
	caller, ctx context.Context // the latter has a deadline; see runFunction
	cancel      context.CancelFunc
}

// try runs the function once. Its results are those of update.try.
func (v *view) try(fn func(tx *Tx) error) (changed string, fnErr, err error) {
	defer v.releaseMoment(v.caller)
	defer v.hold.releaseIfGranted()
	tx, err := v.beginRun(v.ctx, v.hold.granted)
	if err != nil {
		return "", nil, err
	}
	fnErr, err = v.endRun(tx, v.runFunction(tx, fn))
	if err != nil {
		return "", nil, err
	}
	changed, err = tx.finishReading(v.ctx, fnErr)
	return changed, fnErr, err
}

// applyRemedy comes before a run that follows a conflict.
func (v *view) applyRemedy(ctx context.Context) error {
	if err := v.trySnapshots(ctx); err != nil || v.moment != nil {
		return err
	}
	if v.remedy == remedyHold {
		return v.awaitHold(ctx, v.expectedReads())
	}
	v.hold.release()
	paused, cancel := context.WithTimeout(ctx, v.drawPause())
	defer cancel()
	return v.await(ctx, paused.Done())
}

// advise says why the runs have kept failing, or returns "".
func (v *view) advise() string {
	if advice := v.adviseOnSnapshots(); advice != "" || v.slowRuns == 0 {
		return advice
	}
	return fmt.Sprintf("a run takes %v, so allow time for several", v.lastRun.Round(time.Millisecond))
}

// runFunction stops the clock of a call without a deadline during its first runs.
func (v *view) runFunction(tx *Tx, fn func(*Tx) error) error {
	if _, bounded := v.caller.Deadline(); bounded || v.conflicts >= freeViewRuns {
		return tx.run(fn)
	}
	deadline, _ := v.ctx.Deadline()
	left := time.Until(deadline)
	tx.ctx = v.caller
	err := tx.run(fn)
	ctx, cancel := context.WithTimeout(v.caller, left)
	cancelEarlier := v.cancel // a hold may still depend on it
	v.ctx, v.cancel = ctx, func() { cancel(); cancelEarlier() }
	return err
}
