package client

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/ringfort/ringfort/client/internal/turns"
)

// After some conflicts, a commit asks the leaders to reserve its keys if it fails too. The next run
// then has twice the time of an earlier one, and a margin, in which no other writer gets the keys.
const (
	reservationMargin = 50 * time.Millisecond
	maxReservation    = time.Second // a function that fails leaves its reservation to expire
)

// Update runs fn as a strictly serializable transaction on keys in any slots. The function reads
// and writes through tx. When it returns nil, Update applies all its writes atomically, provided
// that every key that it read still has the same version. Otherwise Update pauses briefly and runs
// the function again. Repeated conflicts make other writers of its keys wait
// for one run, but at most a second. Calls of one client that read and write the same key take turns.
// Only reads through tx are protected, so read ranges with [Tx.Scan].
//
// Because fn may run several times, it should have no effects other than on tx and on variables
// that each run overwrites. Every run sees only values that existed together. A read that would break this
// returns [ErrConflict]. The function should then return, and is run again whatever it returns. Otherwise, if fn
// returns an error, nothing is written, and Update returns that error unchanged. For a transaction that runs
// only once, use [Client.Begin].
//
// The context's deadline, or else the client's timeout, bounds all runs together. If the time ends
// after conflicts, the error also matches [ErrConflict]. If it matches [ErrInDoubt], the writes of
// the last run may have been applied; Update never starts another run after that, and only the
// message names the conflicts. On a contended key, Update sends no commit that is unlikely to finish in time.
//
// The keys read and the keys written count toward the limits of [Txn.Commit]. Update accepts
// [WithGuard], [WithResult], [WithSession], [Explain] and [WithoutRequestID].
func (c *Client) Update(ctx context.Context, fn func(tx *Tx) error, opts ...WriteOption) (err error) {
	ctx, t := c.trace(ctx, verbUpdate, 0)
	defer t.end(nil, &err)
	ctx, cancel := c.withTimeout(ctx)
	defer cancel()
	var u update
	if err := u.init(ctx, c, verbUpdate, &t, opts); err != nil {
		return err
	}
	defer u.end()
	u.ticket, u.reserveFrom = c.turns.NewTicket(), time.Now().Add(u.timeBeforeReserving())
	defer u.ticket.Leave()
	for {
		changed, fnErr, err := u.try(ctx, fn)
		u.hold.releaseIfGranted()
		switch {
		case errors.Is(err, errQueued):
			err = u.awaitTurn(ctx)
		case u.mayFitWithoutReadAhead(err):
			u.noReadAhead = true
			err = nil
		case err != nil:
		case changed == "":
			return fnErr
		default:
			u.noteConflict(changed)
			err = u.applyRemedy(ctx)
		}
		if err != nil {
			return u.explain(err, cmp.Or(u.adviseOnSnapshots(), u.adviseIfSlow()))
		}
	}
}

// update is the state of one call of Update that outlives a run of its function.
type update struct {
	runner
	reservation uint64 // that the last commit has asked for, or 0
	reserveFrom time.Time
	// fastestCommit estimates a commit that waits for no hold.
	fastestCommit time.Duration
	ticket        *turns.Ticket
}

// try runs the function once. It returns the key of a conflict, the function's error,
// or an error of the client's.
func (u *update) try(ctx context.Context, fn func(tx *Tx) error) (changed string, fnErr, err error) {
	defer u.releaseMoment(ctx)
	tx, err := u.beginRun(ctx, u.hold.granted || u.hasReservation())
	if err != nil {
		return "", nil, err
	}
	fnErr, err = u.endRun(tx, tx.run(fn))
	if err != nil {
		return "", nil, err
	}
	u.facts = u.factsOf(tx)
	// A call that has needed snapshots would not get this far again without them.
	u.facts.starved = u.isStarved() || u.ticket.StarvedWithin(maxTimeBeforeReserving) || tx.moment != nil
	u.facts.reserved = u.reservation != 0
	u.remedy = chooseRemedy(u.facts) // before the commit, which must ask for a reservation
	if tx.changed != "" || fnErr != nil || len(tx.writes) == 0 {
		changed, err = tx.finishReading(ctx, fnErr)
		return changed, fnErr, err
	}
	if tx.moment != nil && tx.hasScanned() { // its scans have hidden expired keys without removing them (EV1)
		return u.lastChanged, nil, nil
	}
	if err := u.admitCommit(ctx, tx); err != nil {
		return "", nil, err
	}
	sent := u.client.now()
	found, err := tx.commitIfUnchanged(ctx, u.prepareCommit)
	if err == nil {
		now := u.client.now()
		u.ticket.Note(turns.Times{Run: now - u.runBegan, Commit: now - sent})
		u.fastestCommit = min(cmp.Or(u.fastestCommit, now-sent), now-sent)
	}
	return found.name, nil, err
}

func (u *update) timeBeforeReserving() time.Duration {
	return min(u.timeout/4, maxTimeBeforeReserving)
}

func (u *update) isStarved() bool {
	return u.conflicts >= conflictsBeforeReserving && time.Now().After(u.reserveFrom)
}

// prepareCommit has a commit use the hold or the reservation of the call, or ask for a new reservation. The
// calls in a queue cannot afford to find out one after another that they need one.
func (u *update) prepareCommit(t *Txn) {
	if u.hold.rangeHold != nil {
		t.hold = u.hold.id
	}
	switch {
	case u.reservation != 0:
		t.reservation, u.reservation = u.reservation, 0
		if u.isStarved() {
			u.ticket.NoteStarved()
		}
	case u.remedy == remedyReservation:
		run := max(u.lastRun, u.client.now()-u.runBegan) // the last one may have been cut short
		u.reservation = 1 + u.client.random.below(math.MaxUint64)
		t.reservation, t.reserveFor = u.reservation, min(2*run+reservationMargin, maxReservation)
	}
}
