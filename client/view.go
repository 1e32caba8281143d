package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/shardmap"
)

// This file runs the function of a View, on kept snapshots after a conflict (ADR 0104).

// View is like [Client.Update] for a function that only reads. When it returns the function's result,
// all keys and ranges that the last run has read were as it saw them at one moment during the call.
// A write fails with [ErrInvalid]. View accepts [ConsistentReads], [WithSession] and [Explain].
//
// If the keys change during a run, the next one reads from snapshots. Writers may wait while those are
// opened, but not while the function runs. It can then take up to five minutes.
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
		if v.mayFitWithoutReadAhead(err) {
			v.noReadAhead = true
			continue
		}
		if err == nil && changed == "" {
			return fnErr
		}
		if err == nil {
			facts := v.factsOf(v.last, fnErr)
			v.noteConflict(changed)
			err = v.applyRemedy(v.ctx, facts)
		}
		if err != nil {
			return v.explain(err, v.advise())
		}
	}
}

const (
	freeViewRuns = 4
	// missesBeforeWidening is how many runs on snapshots may fail before the keys between their reads are checked too.
	missesBeforeWidening = 2
	// maxUnreadWait bounds the wait for shards that the last run has not read, which may have no quorum.
	maxUnreadWait = 2 * time.Second
	// After a failed wait, the runs do without snapshots for unreadPauseFactor times as long.
	unreadPauseFactor = 4
)

// view is the state of one call of View that outlives a run of its function.
type view struct {
	runner
	caller, ctx context.Context // the latter has a deadline; see runFunction
	cancel      context.CancelFunc

	moment     *moment        // of the next or the current run
	slots      []shardmap.Arc // of the last one
	misses     int
	metExpired bool  // a run has left its snapshots because of an expired key
	mayNotSpan bool  // the user may not read the keys between the reads
	notKept    error // why a node could not keep its snapshot

	unreadErr error   // why the last snapshots that included unread shards have failed
	retryAt   instant // when snapshots are tried again after that
}

// try runs the function once. Its results are those of update.try.
func (v *view) try(fn func(tx *Tx) error) (changed string, fnErr, err error) {
	defer v.releaseMoment()
	defer v.hold.releaseIfGranted()
	tx, err := v.beginRun(v.ctx, v.hold.granted)
	if err != nil {
		return "", nil, err
	}
	tx.moment, tx.checksFirstScan = v.moment, v.runs == 1
	fnErr, err = v.endRun(tx, v.runFunction(tx, fn))
	if err != nil {
		return "", nil, err
	}
	changed, err = tx.finishReading(v.ctx, fnErr, nil)
	return changed, fnErr, err
}

// applyRemedy comes before a run that follows a conflict.
func (v *view) applyRemedy(ctx context.Context, facts runFacts) error {
	facts.snapshots = v.client.now() >= v.retryAt
	v.remedy = chooseRemedy(facts)
	if v.remedy == remedySnapshots {
		if err := v.openMoment(ctx); err != nil || v.moment != nil {
			return err
		}
		facts.snapshots = false
		v.remedy = chooseRemedy(facts)
	}
	if v.remedy == remedyHold {
		return v.awaitHold(ctx, v.last.selections())
	}
	v.hold.release()
	paused, cancel := context.WithTimeout(ctx, v.drawPause())
	defer cancel()
	return v.await(ctx, paused.Done())
}

// advise says why the runs have kept failing, or returns "".
func (v *view) advise() string {
	switch {
	case v.unreadErr != nil:
		return fmt.Sprintf("its keys vary, and snapshots of further shards could not be opened: %v", v.unreadErr)
	case v.notKept != nil:
		return fmt.Sprintf("it had to run without snapshots, because %v", v.notKept)
	case v.slowRuns > 0:
		return fmt.Sprintf("a run takes %v, so allow time for several", v.lastRun.Round(time.Millisecond))
	}
	return v.adviseIfSlow()
}

// openMoment opens snapshots until the reads of the last run pass a check on them.
func (v *view) openMoment(ctx context.Context) error {
	defer v.hold.release()
	reads := v.last.selections()
	slotsRead := slotCount(v.client.shardsOf(reads))
	spans := v.misses >= missesBeforeWidening && !v.mayNotSpan
	if spans {
		reads = []Keys{spanOf(reads)}
	}
	needed := v.client.shardsOf(reads)
	if _, beyond := divideSlots(needed, v.slots); v.misses == 0 {
		v.slots = needed
	} else if len(beyond) > 0 { // its keys depend on the data
		v.slots = []shardmap.Arc{{To: shardmap.Slots}}
	}
	o := opening{client: v.client, verb: v.verb, session: v.session, ranges: reads, slots: v.slots, window: true}
	includesUnread := slotCount(v.slots) > slotsRead
	v.notKept, v.unreadErr = nil, nil
	for failures := 0; ; failures++ {
		if failures >= failuresBeforeHold {
			if err := v.awaitHold(ctx, reads); err != nil {
				return err
			}
		}
		err := v.tryMoment(ctx, &o, includesUnread)
		v.hold.releaseIfGranted()
		notKept, refused := errors.AsType[*notKeptError](err)
		switch {
		case errors.Is(err, errRangeChanged):
		case refused:
			v.notKept = notKept
			return nil
		case spans && errors.Is(err, ErrDenied):
			v.mayNotSpan = true
			return v.openMoment(ctx)
		case includesUnread && err != nil && ctx.Err() == nil:
			v.unreadErr, v.retryAt = err, v.client.now()+unreadPauseFactor*v.unreadWait()
			return nil
		default:
			return err
		}
	}
}

func (v *view) tryMoment(ctx context.Context, o *opening, briefly bool) (err error) {
	if briefly {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, v.unreadWait())
		defer cancel()
	}
	v.moment, err = o.try(ctx)
	if err == nil && !v.metExpired { // where keys keep expiring, every snapshot has one
		v.moment.expiredBy = shardInstant(v.client.shardTime.now())
	}
	return err
}

// spanOf returns the smallest range that has all the keys.
func spanOf(all []Keys) Keys {
	from, to := all[0].from, all[0].to
	for _, k := range all {
		from, to = min(from, k.from), keyrange.LaterEnd(to, k.to)
	}
	if !slices.ContainsFunc(all, func(k Keys) bool { return k.arc() != all[0].arc() }) {
		return Range(from, to).InSlots(all[0].arc())
	}
	return Range(from, to)
}

func (v *view) unreadWait() time.Duration { return min(v.timeout/4, maxUnreadWait) }

func (v *view) releaseMoment() {
	if v.moment != nil {
		v.metExpired = v.metExpired || v.moment.metExpired
		v.moment.release(v.caller, v.client)
		v.moment = nil
		v.misses++
	}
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

// errExpiredInSnapshot sends a get to the leader, which removes the key.
var errExpiredInSnapshot = errors.New("a key had expired when the snapshot was opened")

// readMoment reads keys from the run's snapshots.
func (tx *Tx) readMoment(ctx context.Context, keys []string) ([]Item, error) {
	items, err := keptReader{client: tx.rounds.client, verb: verbView, at: tx.moment.token, maxSilence: tx.silenceTimeout()}.read(ctx, keys)
	if slices.ContainsFunc(items, func(it Item) bool { return !it.Expires.IsZero() && !it.Expires.After(tx.moment.expiredBy) }) {
		tx.moment.metExpired = true
		return nil, errExpiredInSnapshot
	}
	return items, err
}

// silenceTimeout leaves a View the time to run again on other nodes.
func (tx *Tx) silenceTimeout() time.Duration {
	left := tx.rounds.client.cfg.timeout
	if deadline, ok := tx.ctx.Deadline(); ok {
		left = time.Until(deadline)
	}
	return max(min(left/4, viewSilenceTimeout), time.Nanosecond)
}

// checkOnMoment checks keys of a run on snapshots, unless that was done before the run.
func (tx *Tx) checkOnMoment(ctx context.Context, selections []Keys) (changed string, err error) {
	m := tx.moment
	var unchecked []txScan
	for _, k := range selections {
		if !m.checked.Covers(k.asRange()) {
			unchecked = append(unchecked, scanOf(k, m.token))
		}
	}
	return tx.rounds.findChangedRange(ctx, unchecked, m.window)
}
