package client

import (
	"context"
	"errors"
	"time"
)

// This file decides when the next run of an Update begins, and whether there is still time for it (TX14).

// The pause after a conflict is random, up to a multiple of the time that the failed run took. That
// time grows with the queue for the locks, so callers pause longer the more of them compete. The
// multiple halves with each of a caller's conflicts, which favors those that have lost most often.
const (
	maxPauseRuns  = 8
	minPauseBound = time.Millisecond
	maxPauseBound = time.Second
)

// maxTurnKeys bounds the keys of one run for which it takes turns.
const maxTurnKeys = 256

// errQueued ends a run before its commit, because another call of this client is changing one of its keys.
var errQueued = errors.New("the call waits for its turn")

// admitCommit returns nil if the run may commit now. A reservation keeps others waiting, so its owner may.
func (u *update) admitCommit(ctx context.Context, tx *Tx) error {
	if u.hasReservation() {
		return nil
	}
	if u.hold.rangeHold != nil { // it must not wait for a turn while writers wait for it
		return u.requireTime(ctx, min(2*u.fastestCommit, u.timeout/4))
	}
	var keys []string
	for i := 0; i < len(tx.writes) && len(keys) < maxTurnKeys; i++ {
		if _, read := tx.reads[tx.writes[i].key]; read {
			keys = append(keys, tx.writes[i].key)
		}
	}
	keys = tx.appendWrittenRanges(keys)
	if busy := u.ticket.Enter(keys); busy != "" {
		u.lastChanged = busy
		return errQueued
	}
	return u.requireTime(ctx, min(2*u.ticket.Usual().Commit, u.timeout/4))
}

func (u *update) hasReservation() bool { return u.reservation != 0 }

// applyRemedy comes before a run that follows a conflict.
func (u *update) applyRemedy(ctx context.Context) error {
	if err := u.trySnapshots(ctx); err != nil || u.moment != nil {
		return err
	}
	switch {
	case u.hasReservation() && u.cutShort == 0:
		return nil
	case u.remedy == remedyHold:
		return u.awaitHold(ctx, u.expectedReads())
	}
	u.hold.release()
	return u.pause(ctx)
}

func (u *update) pause(ctx context.Context) error {
	pause := u.drawPause()
	if u.ticket.Yield(pause) {
		return u.awaitTurn(ctx)
	}
	paused, cancel := context.WithTimeout(ctx, pause)
	defer cancel()
	return u.await(ctx, paused.Done())
}

func (r *runner) drawPause() time.Duration {
	bound := min(time.Duration(max(maxPauseRuns>>(r.conflicts-1), 1))*r.lastRun, maxPauseBound, r.timeout/4)
	return time.Duration(r.client.random.below(uint64(max(bound, minPauseBound))))
}

// awaitTurn waits in the queue of a key. It asks for more time than admitCommit, or under a lasting
// overload every call would use its turn for a run that it cannot commit.
func (u *update) awaitTurn(ctx context.Context) error {
	if err := u.await(ctx, u.ticket.Granted()); err != nil {
		u.crowdedOut = true
		return err
	}
	if u.conflicts == 0 { // it has not tried without a reservation yet
		u.reserveFrom = time.Now().Add(u.timeBeforeReserving())
	}
	usual := u.ticket.Usual()
	return u.requireTime(ctx, min(2*usual.Run+usual.Commit, u.timeout/2))
}

// requireTime gives up a call that would probably be in doubt at its deadline. It still returns only then,
// as callers expect of a timeout.
func (u *update) requireTime(ctx context.Context, needed time.Duration) error {
	if deadline, _ := ctx.Deadline(); needed == 0 || time.Until(deadline) >= needed {
		return nil
	}
	u.ticket.Leave()
	u.hold.release()
	u.crowdedOut = true
	return u.await(ctx, nil)
}
