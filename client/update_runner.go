package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/keyrange"
)

// This file has what Update, View and Begin share around their runs.

// txTerms are the options of a call that apply to its commits.
type txTerms struct {
	identity   identity
	guards     []Compare
	locks      []Compare  // the guards of locks, sorted by key
	resultInto *TxnResult // of WithResult, or nil
}

// txCall is one call of Update, View or Begin.
type txCall struct {
	rounds
	txTerms
	began instant
}

// init takes the options.
func (call *txCall) init(ctx context.Context, c *Client, v verb, t *trace, opts []WriteOption) error {
	var asked params
	for _, opt := range opts {
		switch opt := opt.(type) {
		case guardOption:
			call.guards = append(call.guards, opt...)
		case resultOption:
			call.resultInto = opt.into
			call.setResult(TxnResult{})
		default:
			opt.write(&asked)
		}
	}
	for _, guard := range call.guards {
		if guard.of != nil {
			asked.reject("a guard cannot be a range; read the range with Tx.Scan")
		}
		if guard.window != nil {
			call.locks = append(call.locks, guard)
		}
	}
	if problem := asked.check(v); problem != "" {
		return invalid(v.String(), "", "%s", problem)
	}
	slices.SortFunc(call.locks, func(a, b Compare) int { return cmp.Compare(a.key, b.key) })
	call.rounds = rounds{client: c, verb: v, trace: t, session: asked.session, explanation: asked.explanation}
	call.expirations = new(firstExpirations)
	call.identity, call.began = asked.identity, c.now()
	return c.awaitMap(ctx, v)
}

func (call *txCall) report(runs int, conflict string) {
	if e := call.explanation; e != nil {
		e.Total = call.client.now() - call.began
		e.Runs, e.Conflict = runs, conflict
	}
}

// runner runs the function of an Update or a View, and remembers how its runs have ended.
type runner struct {
	txCall
	timeout time.Duration // of the whole call

	runs     int
	runBegan instant
	last     *Tx // the last run
	furthest *Tx // the same, unless a conflict has ended that before it had read as much as an earlier one
	cutShort int // runs in a row whose reads a conflict has ended
	slowRuns int // in a row, whose function took longer than a hold
	// writes are those of the last run that had any, since a run that fails early says nothing about the next.
	writes []Op

	conflicts   int
	lastChanged string        // the key of the last conflict
	lastRun     time.Duration // how long the run with that conflict took
	contended   []string      // the keys of all conflicts
	crowdedOut  bool          // its turn has not come in time

	runSnapshots
	facts         runFacts // of the last run
	remedy        remedy   // for the next run
	hold          holding
	noReadAhead   bool // fetching ahead has made a run too large
	fetchedInVain bool // a fetch has taken longer than it saved, and no later run has been slow
}

// init requires a context with a deadline.
func (r *runner) init(ctx context.Context, c *Client, v verb, t *trace, opts []WriteOption) error {
	deadline, _ := ctx.Deadline()
	r.timeout = time.Until(deadline)
	return r.txCall.init(ctx, c, v, t, opts)
}

func (r *runner) end() {
	r.hold.release()
	r.report(r.runs, r.lastChanged)
}

// beginRun returns the Tx of the next run. protected says that other writers are kept from the last run's keys.
func (r *runner) beginRun(ctx context.Context, protected bool) (*Tx, error) {
	if err := r.checkAlive(ctx); err != nil {
		return nil, err
	}
	r.runBegan = r.client.now()
	r.expirations.reset()
	tx := newTx(ctx, &r.txCall)
	tx.moment = r.moment
	switch {
	case r.last == nil, r.moment != nil:
	case r.remedy == remedyAtomicRead:
		if err := tx.readAheadAtomically(ctx, r.last); err != nil {
			return nil, err
		}
	case !r.noReadAhead && !r.fetchedInVain:
		tx.readAhead(ctx, r.furthest.steps, r.contended, protected)
	}
	r.runs++
	return tx, nil
}

// endRun takes the function's result. It returns that as the caller should get it, or an error of the client's.
func (r *runner) endRun(tx *Tx, result error) (fnErr, err error) {
	r.last = tx
	if tx.changed == "" || r.furthest == nil || len(tx.steps) >= len(r.furthest.steps) {
		r.furthest = tx
	}
	if tx.changed != "" {
		r.cutShort++
	} else {
		r.cutShort = 0
	}
	if len(tx.writes) > 0 {
		r.writes = tx.writes
	}
	r.trace.info.Keys = len(tx.reads) + len(tx.writes)
	if r.client.now()-r.runBegan >= maxHold {
		if tx.moment == nil || r.verb == verbView { // a run on snapshots fetches nothing ahead, but the next one does
			r.slowRuns++
		}
		r.fetchedInVain = false // the function may fit into a hold only if it fetches ahead
	} else {
		r.slowRuns = 0
	}
	if tx.aheadGain < 0 {
		r.fetchedInVain = true
	}
	if !r.hasScanned() {
		r.hold.release()
	}
	switch {
	case tx.err == nil:
		return result, nil
	case tx.changed == "" && !isFunctionsFault(tx.err):
		return nil, tx.err
	case errors.Is(result, tx.err):
		return result, nil
	}
	return tx.err, nil
}

// isFunctionsFault reports whether an error is about what the function has asked for, so that it may wrap it.
func isFunctionsFault(err error) bool {
	return errors.Is(err, ErrInvalid) || errors.Is(err, ErrDenied) || errors.Is(err, ErrNotANumber) || errors.Is(err, ErrOverflow)
}

func (r *runner) hasScanned() bool { return r.last.hasScanned() || r.furthest.hasScanned() }

// expectedReads returns what the next run will probably read.
func (r *runner) expectedReads() []Keys { return selectionsOf(r.last, r.furthest) }

// factsOf describes a run whose conflict has not been counted yet.
func (r *runner) factsOf(tx *Tx) runFacts {
	return runFacts{
		conflicts: r.conflicts + 1,
		cutShort:  r.cutShort,
		slowRuns:  r.slowRuns,
		scanned:   r.hasScanned(),
		long:      len(tx.steps) > keyrange.FewRanges,
		manyScans: len(tx.scans) > keyrange.FewRanges,
		large:     tx.exceedsCommit(),
		view:      r.verb == verbView,
		snapshots: r.client.now() >= r.retryAt,
	}
}

func (r *runner) noteConflict(key string) {
	r.conflicts++
	r.lastChanged, r.lastRun = key, r.client.now()-r.runBegan
	if !slices.Contains(r.contended, key) {
		r.contended = append(r.contended, key)
	}
}

// awaitHold takes the place of a pause.
func (r *runner) awaitHold(ctx context.Context, reads []Keys) error {
	r.hold.await(ctx, r.client, r.verb, r.lastRun, func() *kvv1.HoldRequest {
		req := r.client.holdRequest(r.verb, reads, r.writes, r.lastChanged)
		req.DelaysExpiration = r.outlivedKeys
		return req
	})
	return r.checkAlive(ctx)
}

func (r *runner) await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
	case <-ctx.Done():
	case <-r.client.closing:
	}
	return r.checkAlive(ctx)
}

func (call *txCall) checkAlive(ctx context.Context) error {
	switch {
	case call.client.isClosed():
		return &Error{Op: call.verb.String(), Kind: ErrClosed}
	case ctx.Err() != nil:
		return &Error{Op: call.verb.String(), Kind: endKind(ctx.Err())}
	}
	return nil
}

func (r *runner) adviseIfSlow() string {
	if r.slowRuns == 0 {
		return ""
	}
	return fmt.Sprintf("the function is too slow for busy keys, because writers wait for at most %v: move slow work out of it, or read less", maxHold)
}

// explain adds the conflicts, and any advice, to the error of a call whose time has ended, or that is in doubt.
func (r *runner) explain(err error, advice string) error {
	e, ok := errors.AsType[*Error](err)
	if !ok {
		return err
	}
	explained := *e
	undisturbed := r.conflicts == 0 && !r.crowdedOut
	switch {
	case undisturbed && e.Kind == ErrTimeout && e.Err == nil && r.last != nil && r.last.hasScanned():
		explained.Op = r.verb.String()
		explained.Err = fmt.Errorf("the time for the whole call ended after %d scans; pass a later deadline", len(r.last.scans))
		return &explained
	case undisturbed, !e.InDoubt && e.Kind != ErrTimeout && e.Kind != ErrCanceled:
		return err
	case r.conflicts == 0:
		explained.Err = fmt.Errorf("other calls of this client were updating %s until it was too late to commit; start fewer at once, or allow more time", quoteKey(r.lastChanged))
	default:
		explained.Err = fmt.Errorf("%d of the function's runs had a conflict, most recently at %s", r.conflicts, quoteKey(r.lastChanged))
	}
	if advice != "" {
		explained.Err = fmt.Errorf("%w; %s", explained.Err, advice)
	}
	if !e.InDoubt { // ErrConflict promises that nothing was written
		explained.Key, explained.Err = "", fmt.Errorf("%w: %w", ErrConflict, explained.Err)
	}
	if e.Err != nil {
		explained.Err = fmt.Errorf("%w; the last request failed: %w", explained.Err, e.Err)
	}
	return &explained
}
