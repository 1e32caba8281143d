package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/ringfort/ringfort/client/internal/turns"
	"github.com/ringfort/ringfort/shardmap"
)

// After some conflicts, a commit asks the leaders to reserve its keys if it fails too. The next run
// then has twice the time of an earlier one, and a margin, in which no other writer gets the keys.
// Reservations lower the rate of a busy key, so a call first tries without for a quarter of its time.
const (
	conflictsBeforeReserving = 3
	maxTimeBeforeReserving   = time.Second
	reservationMargin        = 50 * time.Millisecond
	maxReservation           = time.Second // a function that fails leaves its reservation to expire
)

// Update runs fn as a strictly serializable transaction on keys in any slots. The function reads
// and writes through tx. When it returns nil, Update applies all its writes atomically, provided
// that every key that it read still has the same version. Otherwise Update pauses briefly and runs
// the function again. From cluster version 5, repeated conflicts make other writers of its keys wait
// for one run, but at most a second. Calls of one client that read and write the same key take turns.
// Only reads through tx are protected, so read ranges with [Tx.Scan].
//
// Because fn may run several times, it should have no effects other than on tx and on variables
// that each run overwrites. A run that is going to be repeated may see values that never existed
// together. If fn returns an error, nothing is written. Update returns that error unchanged once it
// has confirmed that the reads were consistent, and does the same check if fn writes nothing.
//
// The context's deadline, or else the client's timeout, bounds all runs together. If the time ends
// after conflicts, the error also matches [ErrConflict]. If it matches [ErrInDoubt], the writes of
// the last run may have been applied; Update never starts another run after that, and only the
// message names the conflicts. On a contended key, Update sends no commit that is unlikely to finish in time.
//
// The keys read and the keys written count toward the limits of [Txn.Commit]. Keys in several slots
// require cluster version 3. Update accepts [WithGuard], [WithSession], [Explain] and [WithoutRequestID].
func (c *Client) Update(ctx context.Context, fn func(tx *Tx) error, opts ...WriteOption) error {
	return c.transact(ctx, verbUpdate, fn, opts)
}

func (c *Client) transact(ctx context.Context, v verb, fn func(tx *Tx) error, opts []WriteOption) (err error) {
	ctx, t := c.trace(ctx, v, 0)
	defer t.end(nil, &err)
	var asked params
	var guards []Compare
	for _, opt := range opts {
		if guard, ok := opt.(guardOption); ok {
			guards = append(guards, guard...)
		} else {
			opt.write(&asked)
		}
	}
	if slices.ContainsFunc(guards, func(g Compare) bool { return g.of != nil }) {
		asked.reject("a guard cannot be a range; read the range with Tx.Scan")
	}
	if problem := asked.check(v); problem != "" {
		return invalid(v.String(), "", "%s", problem)
	}
	u := update{rounds: rounds{client: c, verb: v, trace: &t, session: asked.session, explanation: asked.explanation}, identity: asked.identity, guards: guards}
	bounded, cancel := c.withTimeout(ctx)
	defer cancel()
	u.caller, u.ctx = ctx, bounded
	defer u.end(c.now())
	deadline, _ := bounded.Deadline()
	u.ticket, u.timeout = c.turns.NewTicket(), time.Until(deadline)
	u.reserveFrom = time.Now().Add(u.timeBeforeReserving())
	for {
		changed, fnErr, err := u.try(u.ctx, fn)
		u.releaseMoment(ctx)
		if u.held {
			u.releaseHold()
		}
		switch {
		case errors.Is(err, errQueued):
			err = u.awaitTurn(u.ctx)
		case err != nil:
		case changed == "":
			return fnErr
		default:
			u.conflicts++
			u.lastChanged, u.lastRun = changed, c.now()-u.runBegan
			err = u.pause(u.ctx)
		}
		if err != nil {
			return u.explain(err)
		}
	}
}

// update is the state of one call of Update that outlives a run of its function.
type update struct {
	rounds
	viewState
	caller, ctx context.Context // the latter has a deadline; see runFunction
	cancels     []context.CancelFunc
	runs        int
	slowRuns    int // in a row, whose function took longer than a hold
	identity    identity
	guards      []Compare
	conflicts   int
	lastChanged string        // the key of the last conflict
	lastRun     time.Duration // how long the run with that conflict took
	// prefetch has the keys of the last run if that had nothing to commit. The next run gets them from
	// a snapshot, so that a reader of busy keys does not starve.
	prefetch    []string
	reservation uint64 // that the last commit has asked for, or 0
	reserveFrom time.Time

	last *Tx        // the last run
	hold *rangeHold // which takes the place of a reservation if that has scanned
	held bool       // the current run began under it
	// fastestCommit estimates a commit that waits for no hold.
	fastestCommit time.Duration

	ticket     *turns.Ticket
	timeout    time.Duration // of the whole call
	runBegan   instant
	crowdedOut bool // its turn has not come in time
}

func (u *update) scanned() bool { return len(u.last.scans) > 0 }

func (u *update) end(began instant) {
	u.releaseHold()
	u.ticket.Leave()
	u.releaseMoment(u.caller)
	for _, cancel := range u.cancels {
		cancel()
	}
	if e := u.explanation; e != nil {
		e.Total, e.Runs, e.Conflict = u.client.now()-began, u.runs, u.lastChanged
	}
}

// try runs the function once. It returns the key of a conflict, the function's verdict on
// consistent reads, or an error of the client's.
func (u *update) try(ctx context.Context, fn func(tx *Tx) error) (changed string, fnErr, err error) {
	if err := u.checkAlive(ctx); err != nil {
		return "", nil, err
	}
	u.runBegan = u.client.now()
	snapshot, err := u.snapshot(ctx, u.prefetch)
	if err != nil {
		return "", nil, err
	}
	tx := newTx(ctx, &u.rounds, snapshot)
	tx.moment, tx.checksFirstScan = u.moment, u.verb == verbView && u.runs == 0
	u.runs++
	ctx, fnErr = u.runFunction(ctx, tx, fn)
	if u.slowRuns++; u.client.now()-u.runBegan < maxHold {
		u.slowRuns = 0
	}
	u.trace.info.Keys = len(tx.reads) + len(tx.writes)
	u.prefetch, u.last = nil, tx
	if u.scanned() {
		tx.latest = nil // all its keys must outlast its scans
	} else {
		u.releaseHold()
	}
	switch {
	case tx.err != nil && !mayFollowFromReads(tx.err):
		return "", nil, tx.err
	case tx.err != nil && !errors.Is(fnErr, tx.err):
		fnErr = tx.err // it is validated like any verdict: a bad key may come from inconsistent reads
	case fnErr == nil && len(tx.writes) > 0:
		if err := u.admitCommit(ctx, tx); err != nil {
			return "", nil, err
		}
		sent := u.client.now()
		changed, err = u.commitIfUnchanged(ctx, tx, tx.writes)
		if now := u.client.now(); err == nil {
			u.ticket.Note(turns.Times{Run: now - u.runBegan, Commit: now - sent})
			u.fastestCommit = min(cmp.Or(u.fastestCommit, now-sent), now-sent)
		}
		return changed, nil, err
	}
	if changed, err = u.validate(ctx, tx); changed != "" && !u.scanned() {
		u.prefetch = slices.Sorted(maps.Keys(tx.reads))
	}
	if changed == "" && fnErr == nil && err == nil {
		err = u.checkGuards(ctx)
	}
	return changed, fnErr, err
}

// mayFollowFromReads reports whether a run with consistent reads might not have had the error.
func mayFollowFromReads(err error) bool {
	return errors.Is(err, ErrInvalid) || errors.Is(err, ErrDenied) || errors.Is(err, ErrNotANumber) || errors.Is(err, ErrOverflow)
}

// commitIfUnchanged applies the writes if all reads still hold, and otherwise returns a key that
// has changed. A key that was created and deleted since it was read as absent does no harm here:
// all comparisons hold at one moment, and the function would read the same at that moment.
func (u *update) commitIfUnchanged(ctx context.Context, tx *Tx, writes []Op) (changed string, err error) {
	t := u.client.Txn().Then(writes...)
	u.reserveOrRedeem(t)
	type read struct {
		slot shardmap.Slot
		key  string
	}
	reads := make([]read, 0, len(tx.reads))
	for key := range tx.reads {
		reads = append(reads, read{slotOf(key), key})
	}
	// In slot order, the coordinator can stop at the first shard with a conflict.
	slices.SortFunc(reads, func(a, b read) int { return cmp.Or(cmp.Compare(a.slot, b.slot), cmp.Compare(a.key, b.key)) })
	for _, r := range reads {
		t.If(VersionIs(r.key, tx.reads[r.key].Version))
	}
	t.If(tx.rangeConditions()...)
	t.optimistic = u.scanned()
	if u.hold != nil {
		t.hold = u.hold.id
	}
	if len(writes) == 0 {
		return u.commitGuarded(ctx, t, nil) // the function's own error takes precedence over a guard
	}
	return u.commitGuarded(ctx, t, u.guards)
}

func (u *update) timeBeforeReserving() time.Duration {
	return min(u.timeout/4, maxTimeBeforeReserving)
}

// reserveOrRedeem has a commit use the reservation of the last one, or ask for a new one. The calls
// in a queue cannot afford to find out one after another that they need one.
func (u *update) reserveOrRedeem(t *Txn) {
	starved := u.conflicts >= conflictsBeforeReserving && time.Now().After(u.reserveFrom)
	switch {
	case u.reservation != 0:
		t.reservation, u.reservation = u.reservation, 0
		if starved {
			u.ticket.NoteStarved()
		}
	case u.scanned(), u.tooSlow():
	case len(t.then) > 0 && (starved || u.ticket.StarvedWithin(maxTimeBeforeReserving)):
		run := cmp.Or(u.lastRun, u.ticket.Usual().Run)
		u.reservation = 1 + u.client.random.below(math.MaxUint64)
		t.reservation, t.reserveFor = u.reservation, min(2*run+reservationMargin, maxReservation)
	}
}

// validate checks that the reads of a run with nothing to commit held at one moment, and otherwise
// returns a key that has changed. It locks only if reading again cannot tell.
func (u *update) validate(ctx context.Context, tx *Tx) (changed string, err error) {
	switch {
	case tx.moment != nil:
		return u.validateMoment(ctx, tx)
	case tx.checksFirstScan && len(tx.scans) == 1 && len(tx.reads) == 0:
		return "", nil
	}
	if changed, err := u.validateRanges(ctx, tx); changed != "" || err != nil {
		return changed, err
	}
	var all, earlier []Item
	for _, key := range slices.Sorted(maps.Keys(tx.reads)) {
		all = append(all, tx.reads[key])
		if _, ok := tx.latest[key]; !ok {
			earlier = append(earlier, tx.reads[key])
		}
	}
	if u.mayLock(all) {
		again, err := u.read(ctx, earlier)
		if err != nil || slices.EqualFunc(earlier, again, unchanged) {
			return "", err
		}
		for i := range again {
			if again[i].Version != earlier[i].Version {
				return again[i].Key, nil
			}
		}
	}
	return u.commitIfUnchanged(ctx, tx, nil)
}

// explain adds the conflicts to the error of a call whose time has ended, or that is in doubt.
func (u *update) explain(err error) error {
	e, ok := errors.AsType[*Error](err)
	if ok && e.Kind == ErrTimeout && e.Err == nil && u.conflicts == 0 && !u.crowdedOut && u.last != nil && u.scanned() {
		explained := *e
		explained.Op, explained.Err = u.verb.String(), fmt.Errorf("the time for the whole call ended after %d scans; pass a later deadline", len(u.last.scans))
		return &explained
	}
	if !ok || u.conflicts == 0 && !u.crowdedOut || !e.InDoubt && e.Kind != ErrTimeout && e.Kind != ErrCanceled {
		return err
	}
	explained := *e
	explained.Err = fmt.Errorf("%d of the function's runs read keys that then changed, most recently %s", u.conflicts, quoteKey(u.lastChanged))
	if u.conflicts == 0 {
		explained.Err = fmt.Errorf("other calls of this client were updating %s until it was too late to commit; start fewer at once, or allow more time", quoteKey(u.lastChanged))
	}
	switch {
	case u.unreadErr != nil:
		explained.Err = fmt.Errorf("%w; its keys vary, and snapshots of further shards could not be opened: %v", explained.Err, u.unreadErr)
	case u.slowRuns == 0:
	case u.verb == verbView && u.client.keepsSnapshots() && !u.notKept:
		explained.Err = fmt.Errorf("%w; a run takes %v, so allow time for several", explained.Err, u.lastRun.Round(time.Millisecond))
	default:
		explained.Err = fmt.Errorf("%w; the function is too slow for busy keys, because writers wait for at most %v: move slow work out of it, or read less",
			explained.Err, maxHold)
	}
	if !e.InDoubt { // ErrConflict promises that nothing was written
		explained.Key, explained.Err = "", fmt.Errorf("%w: %w", ErrConflict, explained.Err)
	}
	if e.Err != nil {
		explained.Err = fmt.Errorf("%w; the last request failed: %w", explained.Err, e.Err)
	}
	return &explained
}
