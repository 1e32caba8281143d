package locks

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// MaxWait is how long a read waits for the locks that it has found, and a write for a stuck one.
	// A transaction whose home shard is down must not collect waiters.
	MaxWait = 250 * time.Millisecond
	// retryAfter is the hint for a request that has waited in vain.
	retryAfter = 20 * time.Millisecond
)

// ErrMoved tells a waiter that a lock has left the table without being resolved.
var ErrMoved = errors.New("the lock has moved")

type waiter struct {
	then  func(error)
	timer *time.Timer

	// The table's mutex guards these until left is 0.
	left  int
	moved bool
}

// Await calls then exactly once, and possibly before it returns. The error is nil when all the locks
// are released, ErrMoved if some have moved instead, and of kind Overloaded after MaxWait or the
// deadline. The waiters of a lock are called in the order of their arrival, before the transaction
// that held it is answered. then must not block.
func (t *Table) Await(locks []*Lock, deadline time.Time, then func(error)) {
	w := &waiter{then: then}
	t.mu.Lock()
	for _, l := range locks {
		if w.moved = w.moved || l.moved; !l.ended && (len(l.waiters) == 0 || l.waiters[len(l.waiters)-1] != w) {
			l.waiters = append(l.waiters, w)
			w.left++
		}
	}
	waits := w.left > 0
	if waits {
		t.monitor.waits.Add(1)
		w.timer = time.AfterFunc(min(MaxWait, time.Until(deadline)), func() { t.giveUp(w, locks) })
	}
	t.mu.Unlock()
	if !waits {
		w.wake()
	}
}

// end appends the waiters for which this was the last lock.
func (l *Lock) end(moved bool, ready []*waiter) []*waiter {
	for _, w := range l.waiters {
		w.moved = w.moved || moved
		if w.left--; w.left == 0 {
			w.timer.Stop()
			ready = append(ready, w)
		}
	}
	l.ended, l.moved, l.waiters = true, moved, nil
	return ready
}

func (w *waiter) wake() {
	if w.moved {
		w.then(ErrMoved)
		return
	}
	w.then(nil)
}

func (t *Table) giveUp(w *waiter, locks []*Lock) {
	var held *Lock
	t.mu.Lock()
	for _, l := range locks {
		if i := slices.Index(l.waiters, w); i >= 0 {
			held, l.waiters = l, slices.Delete(l.waiters, i, i+1)
		}
	}
	t.mu.Unlock()
	if held == nil {
		return // it was woken meanwhile
	}
	t.monitor.timeouts.Add(1)
	w.then(t.refusal(held))
}

// refusal is the error for a request that has waited in vain. held is nil if no lock is in its way.
func (t *Table) refusal(held *Lock) error {
	if held == nil {
		return errQueued
	}
	age := t.ageOf(held)
	home := fmt.Sprintf("shard %d", age.HomeShard)
	if age.HomeShard == 0 {
		home = fmt.Sprintf("the shard of slot %d", age.Home)
	}
	holder := "a transaction"
	if held.Flush != nil {
		holder = "a flush"
	}
	return &kverr.Error{Kind: kverr.Overloaded, RetryAfter: retryAfter, Message: fmt.Sprintf(
		"a key has been locked for %s by %s that %s decides; retry, and if this persists, check that shard with kvctl cluster status",
		age.Age.Round(time.Millisecond), holder, home)}
}
