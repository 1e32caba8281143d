package locks

import (
	"errors"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
)

// This file follows one request through the queue.

const (
	// maxQueueWait is how long a request waits before it is told to retry. Callers take a longer silence
	// for a failed leader. The retry continues in the same place.
	maxQueueWait = time.Second
	// stuckAfter is the age at which a lock probably depends on a shard that is down.
	stuckAfter = 2 * time.Second
)

var (
	errEnded  = errors.New("the request has left the queue")
	errQueued = &kverr.Error{Kind: kverr.Overloaded, RetryAfter: retryAfter, Message: "other transactions have reserved a key or are ahead in its queue; retry"}
)

type phase uint8

const (
	outside  phase = iota // it has not joined the queue yet
	waiting               // for its keys
	granted               // it is being proposed
	absent                // it was told to retry, and keeps its place
	reserved              // it has failed, and keeps its keys for the next try
	ended
)

// Turn is the place of a write, an indivisible batch or a step in the queue. It joins the queue when it
// first has to wait, and stays there until End, however often it is proposed.
type Turn struct {
	table     *Table
	continues bool // see state.Op

	// The table's mutex guards the rest.
	ops     []state.Op // until it joins
	phase   phase
	place   uint64 // lower is earlier
	claims  []*claim
	blocked int  // how many of them
	stalled bool // see isStalled
	then    func(error)
	timer   *time.Timer

	step     bool
	attempt  state.AttemptID // of a step
	identity uint64          // the same for its retries
	bytes    int
	reservation
}

// NewTurn returns a turn for operations that go into one entry. It borrows them until End.
func (t *Table) NewTurn(ops []state.Op) *Turn {
	return &Turn{table: t, continues: len(ops) > 0 && ops[0].Continues(), ops: ops}
}

// MustQueue reports whether operations have to get their turn before they are first proposed. Otherwise
// they need one only after the verdict Locked. A write that takes no lock delays nobody, so it may
// overtake any waiter. Only a reservation stops it.
func (t *Table) MustQueue(ops []state.Op) bool {
	for i := range ops {
		if txn := ops[i].Txn; txn != nil && txn.Locking.Reservation != 0 {
			return true
		}
	}
	if !t.queued.Load() {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range ops {
		for key, exclusive := range ops[i].Claims() {
			q, wanted := t.queues[string(key)], modeOf(exclusive)
			switch {
			case q == nil:
			case wanted.conflicts(t.lockMode(q.key)) && t.stuck(q.key): // the log may still know its answer
			case ops[i].Step != nil, wanted.conflicts(q.reserved):
				return true
			}
		}
	}
	return false
}

// Wait calls then once, possibly before it returns: with nil when the operations should be proposed, or
// with an error of kind Overloaded. then must not block. It is not called if End comes first.
func (u *Turn) Wait(deadline time.Time, then func(error)) {
	t := u.table
	var instead func()
	t.change(func() {
		switch flushes := u.flushesAhead(); {
		case u.phase > granted:
			instead = func() { then(errEnded) }
		case len(flushes) > 0:
			instead = func() { u.waitAfterFlushes(flushes, deadline, then) }
		case u.phase == granted && !slices.ContainsFunc(u.claims, t.meetsLock):
			// The machine has refused to share a lock, because its key has expired.
			holders := u.holders()
			instead = func() { t.Await(holders, deadline, func(err error) { then(unlessMoved(err)) }) }
		default:
			u.enqueue(then)
			if u.phase == waiting {
				u.limitWait(deadline)
			}
		}
	})
	if instead != nil {
		instead()
	}
}

func unlessMoved(err error) error {
	if errors.Is(err, ErrMoved) {
		return nil
	}
	return err
}

// Try is Wait for a step that must not wait (TX3). It reports whether the step may be proposed.
func (u *Turn) Try() (ok bool) {
	u.table.change(func() {
		u.enqueue(func(error) {})
		ok = u.phase == granted
	})
	return ok
}

// End must follow the last proposal, with its results if there are any. The turn may be nil.
func (u *Turn) End(results []state.Result) {
	if u == nil {
		return
	}
	u.table.change(func() {
		if u.phase > granted {
			return
		}
		if u.redeems != nil {
			u.redeems.leave()
		}
		if !u.reserve(results) {
			u.leave()
		}
	})
}

// enqueue makes the turn wait, or grants it at once.
func (u *Turn) enqueue(then func(error)) {
	t := u.table
	if u.phase == outside {
		u.join()
	}
	u.then = then
	u.enter(waiting)
	t.reviewAll()
	u.stalled = slices.ContainsFunc(u.claims, t.isStalled)
	if u.stalled {
		u.enter(waiting)
	}
	t.grantReady()
}

// isStalled reports whether a claim may wait for so long that its turn must not hold back its other keys. Queued
// reservations would otherwise take more than half of their time (TX10).
func (t *Table) isStalled(c *claim) bool {
	return c.blocked && (t.stuck(c.queue.key) || c.turn.reserves() && c.queue.hasLongReservation())
}

func (u *Turn) join() {
	t := u.table
	if step := u.ops[0].Step; step != nil {
		u.step, u.attempt = true, step.Attempt
	}
	t.lastPlace++
	u.place = t.lastPlace
	u.resumePlace()
	u.readReservation()
	for i := range u.ops {
		for key, exclusive := range u.ops[i].Claims() {
			t.queueOf(key).add(u, modeOf(exclusive))
		}
	}
	u.ops = nil
}

// limitWait leaves some time before the deadline for the proposal, or for the refusal to arrive.
func (u *Turn) limitWait(deadline time.Time) {
	t, limit := u.table, maxQueueWait
	if u.stalled {
		limit = MaxWait
	}
	t.monitor.waits.Add(1)
	u.after(min(limit, time.Until(deadline)/8*7), func() {
		t.monitor.timeouts.Add(1)
		then, obstacle := u.then, u.oldestObstacle()
		refuse := func() { then(t.refusal(obstacle)) }
		if slices.ContainsFunc(u.claims, (*claim).meetsRenewal) {
			refuse = func() { then(errRenewed) }
		}
		t.calls = append(t.calls, refuse)
		u.keepPlace()
	})
}

// oldestObstacle returns the oldest lock on a key that the turn waits for, or nil.
func (u *Turn) oldestObstacle() (oldest *Lock) {
	for _, c := range u.claims {
		holders := u.table.keys[c.queue.key]
		if c.blocked && len(holders) > 0 && (oldest == nil || holders[0].lock.since < oldest.since) {
			oldest = holders[0].lock
		}
	}
	return oldest
}

func (u *Turn) holders() (held []*Lock) {
	for _, c := range u.claims {
		for _, h := range u.table.keys[c.queue.key] {
			held = append(held, h.lock)
		}
	}
	return held
}

func (u *Turn) grant() {
	then := u.then
	u.table.calls = append(u.table.calls, func() { then(nil) })
	u.enter(granted)
}

func (u *Turn) leave() {
	switch u.phase {
	case absent:
		u.table.places.remove(u.identity, u)
	case reserved:
		u.endReservation()
	}
	u.enter(ended)
	for _, c := range u.claims {
		c.queue.remove(c)
	}
	u.claims, u.redeems = nil, nil
}

// enter changes the phase, cancels the timer, and has the turn's keys reviewed.
func (u *Turn) enter(p phase) {
	u.phase = p
	if p != waiting {
		u.then = nil
	}
	u.stopTimer()
	for _, c := range u.claims {
		u.table.touch(c.queue)
	}
}

// after runs f under the table's mutex, unless the phase or the timer changes first.
func (u *Turn) after(d time.Duration, f func()) {
	u.stopTimer()
	var timer *time.Timer
	timer = time.AfterFunc(d, func() {
		u.table.change(func() {
			if u.timer == timer {
				f()
			}
		})
	})
	u.timer = timer
}

func (u *Turn) stopTimer() {
	if u.timer != nil {
		u.timer.Stop()
		u.timer = nil
	}
}
