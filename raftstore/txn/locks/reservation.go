package locks

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
)

// This file lets a transaction whose compares have failed keep its keys for the next try (TX10).

const (
	// MaxReservation is the longest time for which a key is reserved without Renew. The writes that wait
	// must not reach the five seconds after which the HTTP and Redis ports give up.
	MaxReservation = 4 * time.Second
	// briefReservation is the limit for a key that the transaction only reads, since its user may have no
	// right to disturb the writers. It also applies until an attempt is decided.
	briefReservation = time.Second
)

// reservation is the part of a turn that either asks for a reservation or redeems one. It cannot do
// both, so a client cannot extend a reservation.
type reservation struct {
	id      uint64
	length  time.Duration
	since   time.Time
	redeems *Turn
	renewed bool
}

func (r *reservation) reserves() bool { return r.length > 0 }

func (u *Turn) readReservation() {
	txn := u.ops[0].Txn
	if len(u.ops) > 1 || txn == nil || txn.Locking.Reservation == 0 {
		return
	}
	u.id = txn.Locking.Reservation
	u.length = time.Duration(min(txn.Locking.ReserveFor, uint64(MaxReservation.Microseconds()))) * time.Microsecond
	switch earlier := u.table.reservations.byID[u.id]; {
	case earlier == nil:
	case u.reserves():
		earlier.leave()
	default:
		u.redeems, u.place = earlier, earlier.place
	}
}

// isRedeemed reports whether the key was reserved for this claim.
func (c *claim) isRedeemed() bool {
	if c.turn.redeems == nil {
		return false
	}
	kept, _ := c.queue.find(c.turn.redeems)
	return kept != nil && kept.mode >= c.mode
}

// reservedMode counts a reservation from its proposal on. Otherwise a write could follow it into the
// log, and be applied only after the client has read the key again.
func (q *keyQueue) reservedMode() (m mode) {
	for _, c := range q.claims {
		if u := c.turn; u.phase == reserved || u.phase == granted && u.reserves() {
			m = max(m, c.mode)
		}
	}
	return m
}

func (q *keyQueue) hasLongReservation() bool {
	return slices.ContainsFunc(q.claims, func(c *claim) bool {
		return c.turn.phase == reserved && c.mode == exclusive && c.turn.length > briefReservation
	})
}

// reserve reports whether the turn keeps its keys after these results.
func (u *Turn) reserve(results []state.Result) bool {
	if !u.reserves() || u.phase != granted || len(results) != 1 || results[0].Verdict != state.Applied {
		return false
	}
	t, res := u.table, &results[0]
	voted := res.Step() != nil && res.Step().Vote != nil
	failed := res.Detail != nil && res.Detail.Else
	if !voted && !failed || !t.reservations.add(u.id, u) {
		return false
	}
	u.enter(reserved)
	u.since = time.Now()
	if voted {
		t.undecided[u.attempt] = u
		u.after(briefReservation, u.leave)
	} else {
		u.expireLater()
	}
	return true
}

// Decided takes a step that has ended an attempt's locks in this shard. Only now is it known whether
// a compare has failed in any shard, so that the attempt needs its reservation.
func (t *Table) Decided(step *state.Step) {
	if !t.queued.Load() {
		return
	}
	t.change(func() {
		switch u := t.undecided[step.Attempt]; {
		case u == nil:
		case step.Else:
			delete(t.undecided, step.Attempt)
			u.expireLater()
		default:
			u.leave()
		}
	})
}

// expireLater starts the time of a reservation whose transaction has failed.
func (u *Turn) expireLater() {
	elapsed := time.Since(u.since)
	remaining, brief := min(u.length, MaxReservation-elapsed), briefReservation-elapsed
	if remaining <= brief {
		u.after(remaining, u.leave)
		return
	}
	u.after(brief, func() {
		u.dropSharedClaims()
		u.after(remaining-brief, u.leave)
	})
}

func (u *Turn) dropSharedClaims() {
	var kept, dropped []*claim
	for _, c := range u.claims {
		if c.mode == exclusive {
			kept = append(kept, c)
			continue
		}
		dropped = append(dropped, c)
		c.queue.remove(c)
		u.table.touch(c.queue)
	}
	u.claims = kept
	u.rest(dropped)
}

func (u *Turn) endReservation() {
	u.table.reservations.remove(u.id, u)
	delete(u.table.undecided, u.attempt)
	u.rest(u.claims)
}

// rest lets each key that has kept an ordinary request waiting rest for as long as it was reserved.
// Those requests thus get at least half of the time, unless a node renews the reservation. A longer
// rest than MaxReservation would starve the next request that needs a reservation.
func (u *Turn) rest(claims []*claim) {
	t, lasted := u.table, min(time.Since(u.since), MaxReservation)
	until := time.Now().Add(lasted)
	var resting []string
	for _, c := range claims {
		delayed := func(other *claim) bool { return other.turn.id == 0 && other.mode.conflicts(c.mode) }
		if q := c.queue; until.After(q.restUntil) && slices.ContainsFunc(q.claims, delayed) {
			q.restUntil = until
			resting = append(resting, q.key)
		}
	}
	if len(resting) == 0 {
		return
	}
	time.AfterFunc(lasted, func() {
		t.change(func() {
			for _, key := range resting {
				t.touch(t.queues[key])
			}
		})
	})
}
