package logstore

import (
	"slices"
	"sync"
	"time"
)

// reservationTimeout is how long after the end of a batch the next one waits for a group that has
// reserved a place in it. A group normally needs microseconds, so the time passes only if it has
// changed its mind, for example because it has lost its leadership.
const reservationTimeout = 500 * time.Microsecond

// Reserve lets a leader put off building an entry that could only wait in the queue. If a batch is
// being committed, it returns a channel that is closed at the end of that batch, and the next batch
// then waits briefly for a request of this group. Otherwise it returns nil.
//
// On a dead database the channel is never closed.
func (g *Group) Reserve() <-chan struct{} { return g.db.writer.reservations.add(g) }

// reservations are the groups that want a place in the next batch. Safe for concurrent use.
type reservations struct {
	mu         sync.Mutex
	committing bool
	groups     []*Group
	ended      chan struct{} // nil while there are no groups
}

func (r *reservations) add(g *Group) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.committing {
		return nil
	}
	if r.ended == nil {
		r.ended = make(chan struct{})
	}
	if !slices.Contains(r.groups, g) {
		r.groups = append(r.groups, g)
	}
	return r.ended
}

// open accepts reservations, because the current batch takes no more requests.
func (r *reservations) open() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.committing = true
}

// call wakes the groups and returns them. It keeps spare for the next reservations.
func (r *reservations) call(spare []*Group) (groups []*Group) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended != nil {
		close(r.ended)
	}
	clear(spare)
	groups, r.groups, r.ended, r.committing = r.groups, spare[:0], nil, false
	return groups
}

// awaitCalled takes requests until the batch has one of each group that was called for it.
func (w *writer) awaitCalled() {
	var late <-chan time.Time
	for _, g := range w.called {
		for g.batch != w.batches && w.open() {
			if late == nil {
				late = time.After(reservationTimeout - time.Since(w.calledAt))
			}
			select {
			case r := <-w.queue:
				w.offer(r)
			case <-late:
				return
			}
		}
	}
}
