package locks

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
)

// This file decides whose turn it is (TX9).

type mode uint8

const (
	free mode = iota
	shared
	exclusive
)

func modeOf(isExclusive bool) mode {
	if isExclusive {
		return exclusive
	}
	return shared
}

func (m mode) conflicts(other mode) bool { return min(m, other) != free && max(m, other) == exclusive }

// queueState is the part of a table that orders its waiters. The table's mutex guards it.
type queueState struct {
	queues       map[string]*keyQueue
	lastPlace    uint64
	places       keptTurns                 // absent turns, by identity
	reservations keptTurns                 // by ID
	undecided    map[state.AttemptID]*Turn // reservations whose transaction may still succeed
	removals     map[string]bool           // keys for which QueueRemoval has a turn

	// The work of the current change.
	touched []*keyQueue
	ready   []*Turn
	calls   []func()
}

func newQueueState() queueState {
	return queueState{queues: make(map[string]*keyQueue), undecided: make(map[state.AttemptID]*Turn), removals: make(map[string]bool)}
}

// keyQueue has the claims on one key, in the order of their places.
type keyQueue struct {
	key       string
	claims    []*claim
	reserved  mode
	restUntil time.Time // it cannot be reserved before
	touched   bool
}

// claim is a turn's need for one key.
type claim struct {
	turn    *Turn
	queue   *keyQueue
	mode    mode
	blocked bool // while the turn waits
}

// claimOverhead is about the memory of a claim and its queue, without the key.
const claimOverhead = 160

func (t *Table) queueOf(key []byte) *keyQueue {
	q := t.queues[string(key)]
	if q == nil {
		q = &keyQueue{key: string(key)}
		t.queues[q.key] = q
	}
	return q
}

// find returns a turn's claim, or nil and the position where that belongs.
func (q *keyQueue) find(u *Turn) (*claim, int) {
	at := sort.Search(len(q.claims), func(i int) bool { return q.claims[i].turn.place >= u.place })
	for ; at < len(q.claims) && q.claims[at].turn.place == u.place; at++ {
		if q.claims[at].turn == u {
			return q.claims[at], at
		}
	}
	return nil, at
}

func (q *keyQueue) add(u *Turn, m mode) {
	c, at := q.find(u)
	if c == nil {
		c = &claim{turn: u, queue: q}
		q.claims, u.claims = slices.Insert(q.claims, at, c), append(u.claims, c)
		u.bytes += claimOverhead + len(q.key)
	}
	c.mode = max(c.mode, m)
}

func (q *keyQueue) remove(c *claim) {
	_, at := q.find(c.turn)
	q.claims = slices.Delete(q.claims, at, at+1)
}

// change runs f under the mutex, grants the turns that have become ready, and then tells their owners.
func (t *Table) change(f func()) {
	t.mu.Lock()
	f()
	t.grantReady()
	t.queued.Store(len(t.queues) > 0)
	calls := t.calls
	t.calls = nil
	t.mu.Unlock()
	for _, call := range calls {
		call()
	}
}

// touch has a queue reviewed in the current change. q may be nil.
func (t *Table) touch(q *keyQueue) {
	if q != nil && !q.touched {
		q.touched = true
		t.touched = append(t.touched, q)
	}
}

// grantReady lets writes go before the turns that will lock or reserve their keys. They can share a
// log entry with those, and would otherwise have to wait for each of them.
func (t *Table) grantReady() {
	for t.reviewAll(); len(t.ready) > 0; t.reviewAll() {
		slices.SortFunc(t.ready, func(a, b *Turn) int { return cmp.Compare(a.place, b.place) })
		for _, keeps := range [...]bool{false, true} {
			for _, u := range t.ready {
				if u.phase == waiting && u.blocked == 0 && u.keepsKeys() == keeps {
					u.grant()
				}
			}
		}
		t.ready = nil
	}
}

// grantAll has every waiter proposed again, so that it learns whether its keys are still in the shard.
func (t *Table) grantAll() {
	var all []*Turn
	for _, q := range t.queues {
		for _, c := range q.claims {
			all = append(all, c.turn)
		}
	}
	slices.SortFunc(all, func(a, b *Turn) int { return cmp.Compare(a.place, b.place) })
	for _, u := range all {
		if u.phase == waiting {
			u.grant()
		}
	}
}

// keepsKeys reports whether others may have to wait once the turn's operations are applied.
func (u *Turn) keepsKeys() bool { return u.step || u.reserves() }

func (t *Table) reviewAll() {
	for _, q := range t.touched {
		q.touched = false
		t.review(q)
	}
	t.touched = nil
}

// obstacles is what stands before a claim.
type obstacles struct {
	locked, reserved mode
	ahead            mode // of the earlier claims
	resting          bool
}

// review works out which claims on a key are blocked.
func (t *Table) review(q *keyQueue) {
	q.reserved = q.reservedMode()
	o := obstacles{locked: t.lockMode(q.key), reserved: q.reserved, resting: time.Now().Before(q.restUntil)}
	for _, c := range q.claims {
		if c.turn.phase == waiting {
			t.setBlocked(c, t.isBlocked(c, o))
		}
		if c.holdsBack(o) {
			o.ahead = max(o.ahead, c.mode)
		}
	}
	if len(q.claims) == 0 && !o.resting {
		delete(t.queues, q.key)
	}
}

func (t *Table) isBlocked(c *claim, o obstacles) bool {
	u := c.turn
	// After a merge, an attempt can have locks here for which those ahead of it are waiting (TX3).
	holdsLocksHere := u.step && t.attempts[u.attempt] > 0
	switch {
	case c.mode.conflicts(o.locked):
		return true
	case holdsLocksHere, c.isRedeemed():
		return false
	case c.mode.conflicts(o.reserved), u.reserves() && o.resting:
		return true
	}
	return u.keepsKeys() && c.mode.conflicts(o.ahead)
}

// holdsBack reports whether later claims have to respect this one.
func (c *claim) holdsBack(o obstacles) bool {
	switch u := c.turn; {
	case u.phase == absent, u.phase == waiting && u.stalled:
		// It may never be served, so it only lets the present holders drain. Its free keys stay usable.
		return c.mode.conflicts(max(o.locked, o.reserved))
	case u.phase == waiting && u.reserves():
		return !o.resting
	}
	return true
}

func (t *Table) setBlocked(c *claim, blocked bool) {
	u := c.turn
	switch {
	case blocked && !c.blocked:
		u.blocked++
	case !blocked && c.blocked:
		u.blocked--
	}
	c.blocked = blocked
	if u.blocked == 0 {
		t.ready = append(t.ready, u) // unless the review of another key objects
	}
}

// lockMode returns how a key is locked. An exclusive holder has company only while a batch is published,
// and the key is reviewed again after that.
func (t *Table) lockMode(key string) mode {
	holders := t.keys[key]
	if len(holders) == 0 {
		return free
	}
	return max(holders[0].mode, holders[len(holders)-1].mode)
}

func (t *Table) meetsLock(c *claim) bool { return c.mode.conflicts(t.lockMode(c.queue.key)) }

func (t *Table) stuck(key string) bool {
	holders := t.keys[key]
	return len(holders) > 0 && t.monitor.now()-holders[0].lock.since >= stuckAfter
}
