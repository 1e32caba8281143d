package script

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/ports/resp/timelimit"
)

// user identifies a user by its share of the memory.
type user = *clientmem.Pool

// lane is a semaphore that serves the waiting users round-robin, and each user's runs in order (UL8).
type lane struct {
	places int
	// maxNew, unless 0, bounds the runs that wait for their first turn. The others are bounded by their
	// connections and their memory.
	maxNew int

	mu      sync.Mutex
	running int
	queues  []*queue // in the order of their turns; none is empty
}

type queue struct {
	user    user
	waiters []*waiter
}

type waiter struct {
	isNew  bool
	result chan error // capacity 1; nil grants a place
}

// acquire waits for a place. isNew says that the run has not had one in this lane before.
func (l *lane) acquire(ctx context.Context, u user, isNew bool) error {
	w, err := l.join(u, isNew)
	if w == nil {
		return err
	}
	return l.await(ctx, w)
}

// join returns neither a waiter nor an error if a place was free.
func (l *lane) join(u user, isNew bool) (*waiter, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.running < l.places {
		l.running++
		return nil, nil
	}
	if isNew && l.maxNew > 0 && !l.makeRoomLocked(u) {
		return nil, &StoppedError{Reason: QueueLimit}
	}
	w, q := &waiter{isNew: isNew, result: make(chan error, 1)}, l.queueLocked(u)
	q.waiters = append(q.waiters, w)
	return w, nil
}

// makeRoomLocked reports whether a new run may wait. At the limit, it displaces the latest run of the user
// who has the most, so that one user cannot keep the others out.
func (l *lane) makeRoomLocked(u user) bool {
	var total, own, most int
	var displaced *waiter
	for _, q := range l.queues {
		n, latest := q.newRuns()
		total += n
		if q.user == u {
			own = n
		}
		if n > most {
			most, displaced = n, latest
		}
	}
	if total < l.maxNew {
		return true
	}
	if most <= own+1 {
		return false
	}
	l.refuseLocked(displaced, &StoppedError{Reason: QueueLimit})
	return true
}

func (q *queue) newRuns() (n int, latest *waiter) {
	for _, w := range q.waiters {
		if w.isNew {
			n, latest = n+1, w
		}
	}
	return n, latest
}

// yield gives up a place if another user is next, and returns nil otherwise. The run stays ahead of its
// user's other runs, so that few are half done and hold memory.
func (l *lane) yield(u user) *waiter {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queues) > 1 && l.queues[0].user == u { // it has just had its turn
		l.queues = append(l.queues[1:], l.queues[0])
	}
	if len(l.queues) == 0 || l.queues[0].user == u {
		return nil
	}
	w, q := &waiter{result: make(chan error, 1)}, l.queueLocked(u)
	q.waiters = slices.Insert(q.waiters, 0, w)
	l.releaseLocked()
	return w
}

// await returns nil once the waiter has a place. Only a new run gives up early, having little work to lose.
func (l *lane) await(ctx context.Context, w *waiter) (err error) {
	var timeout <-chan time.Time
	if w.isNew {
		timeout = time.After(maxQueueTime)
	}
	timelimit.Queue(ctx, func() {
		select {
		case err = <-w.result:
		case <-timeout:
			err = l.withdraw(w, &StoppedError{Reason: QueueTimeout})
		case <-ctx.Done():
			err = l.withdraw(w, contextError(ctx))
		}
	})
	return err
}

// withdraw returns the reason, unless the waiter has just got another result.
func (l *lane) withdraw(w *waiter, reason error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refuseLocked(w, reason)
	return <-w.result
}

func (l *lane) refuseLocked(w *waiter, reason error) {
	l.queues = slices.DeleteFunc(l.queues, func(q *queue) bool {
		if i := slices.Index(q.waiters, w); i >= 0 {
			q.waiters = slices.Delete(q.waiters, i, i+1)
			w.result <- reason
		}
		return len(q.waiters) == 0
	})
}

func (l *lane) queueLocked(u user) *queue {
	for _, q := range l.queues {
		if q.user == u {
			return q
		}
	}
	q := &queue{user: u}
	l.queues = append(l.queues, q)
	return q
}

func (l *lane) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.releaseLocked()
}

func (l *lane) releaseLocked() {
	if len(l.queues) == 0 {
		l.running--
		return
	}
	q := l.queues[0]
	q.waiters[0].result <- nil
	q.waiters, l.queues = q.waiters[1:], slices.Delete(l.queues, 0, 1)
	if len(q.waiters) > 0 {
		l.queues = append(l.queues, q)
	}
}
