package watch

import (
	"context"
	"sync"

	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/data/namespaces"
)

// feed queues the events of one namespace for its attached watchers.
type feed struct {
	namespace namespaces.Namespace
	life      context.Context // its cause is why the feed has ended
	end       context.CancelCauseFunc
	asked     chan struct{} // there is a round
	users     int           // guarded by the lock of the server

	mu sync.Mutex
	// at is the position of the next event, or zero before the start. Only the follower changes it.
	at       mvcc.Position
	attached *node
	prevKV   int // how many attached watchers want previous values
	serial   uint64
	round    *round
	queues   map[*queue]struct{}
	waiting  map[*queue]struct{} // for the next advance, with or without events
	matches  []*watcher
}

// round is a read of the current revision, for all that have asked before it begins.
type round struct {
	done     chan struct{}
	revision int64
}

func (r *round) finish(revision int64) {
	r.revision = revision
	close(r.done)
}

func newFeed(life context.Context, n namespaces.Namespace) *feed {
	f := &feed{namespace: n, asked: make(chan struct{}, 1), queues: make(map[*queue]struct{}), waiting: make(map[*queue]struct{})}
	f.life, f.end = context.WithCancelCause(life)
	return f
}

// current returns a revision that covers all writes that were acknowledged before the call. Unless a
// compaction has come between, the feed has reached it.
func (f *feed) current(ctx context.Context) (int64, error) {
	f.mu.Lock()
	if f.round == nil {
		f.round = &round{done: make(chan struct{})}
		wake.Up(f.asked)
	}
	r := f.round
	f.mu.Unlock()
	select {
	case <-r.done:
		return r.revision, nil
	case <-f.life.Done():
		return 0, context.Cause(f.life)
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

func (f *feed) takeRound() *round {
	f.mu.Lock()
	defer f.mu.Unlock()
	r := f.round
	f.round = nil
	return r
}

func (f *feed) needsPrevKV() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.prevKV > 0
}

// begun returns the last revision of which anything has been published. Only the follower may call it
// without the lock.
func (f *feed) begun() int64 {
	if f.at.Index > 0 {
		return f.at.Revision
	}
	return f.at.Revision - 1
}

// publish queues the events from the position of the feed to another.
func (f *feed) publish(events []mvcc.Event, hasPrevKV bool, to mvcc.Position) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if to == f.at {
		return
	}
	for i := range events {
		var e *event
		f.matches = f.attached.match(string(events[i].KV.Key), f.matches[:0])
		for _, w := range f.matches {
			if events[i].KV.ModRevision < w.next || !w.wants(&events[i]) {
				continue
			}
			if e == nil {
				e = newEvent(&events[i])
			}
			if w.prevKV && !hasPrevKV || !w.queue.push(w, e) { // it was attached after the read, or is slow
				f.dropLocked(w, e.revision())
			}
		}
		clear(f.matches)
	}
	f.advanceLocked(to)
}

// skipTo passes over revisions. Each watcher then finds out by itself whether it has missed any.
func (f *feed) skipTo(revision int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.attached != nil {
		f.dropLocked(f.attached.watcher, f.at.Revision)
	}
	f.advanceLocked(mvcc.Position{Revision: revision})
}

func (f *feed) advanceLocked(to mvcc.Position) {
	f.at = to
	for q := range f.waiting {
		wake.Up(q.wake)
	}
	clear(f.waiting)
}

func (f *feed) wakeAll() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for q := range f.queues {
		wake.Up(q.wake)
	}
}

func (f *feed) enter(q *queue) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.queues[q] = struct{}{}
}

// leave requires that the queue has no attached watchers.
func (f *feed) leave(q *queue) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.queues, q)
	delete(f.waiting, q)
	q.reset()
}

// attach queues the events of a watcher from a revision on, or from a later one if that has begun. It
// returns which.
func (f *feed) attach(w *watcher, from int64) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	from = max(from, f.begun()+1)
	f.indexLocked(w, from)
	return from
}

// attachAt is like attach, but reports false if the revision has begun.
func (f *feed) attachAt(w *watcher, from int64) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if from <= f.begun() {
		return false
	}
	f.indexLocked(w, from)
	return true
}

func (f *feed) indexLocked(w *watcher, from int64) {
	f.serial++
	w.next = from
	w.node = newNode(w, f.serial)
	f.attached = f.attached.insert(w.node)
	if w.prevKV {
		f.prevKV++
	}
}

// detach discards the queued events of a watcher, which need not be attached.
func (f *feed) detach(w *watcher) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w.pending = nil
	if w.node != nil {
		f.unindexLocked(w)
	}
}

// dropLocked lets a watcher fall behind at a revision. It keeps the events before that (EW1).
func (f *feed) dropLocked(w *watcher, revision int64) {
	f.unindexLocked(w)
	w.next = max(w.next, revision)
	w.pending = w.pending[:countBefore(w.pending, revision)]
	w.queue.fallen = append(w.queue.fallen, w)
	wake.Up(w.queue.wake)
}

func (f *feed) unindexLocked(w *watcher) {
	f.attached = f.attached.remove(w.node)
	w.node = nil
	if w.prevKV {
		f.prevKV--
	}
}

// take empties a queue, except for a revision that is not complete. It wakes the subscriber again when the
// feed advances, if that is needed to complete a revision or to reach the awaited one.
func (f *feed) take(q *queue, awaited int64) batch {
	f.mu.Lock()
	defer f.mu.Unlock()
	b := q.take(f.at.Revision - 1)
	if len(q.ready) > 0 || b.revision < awaited {
		f.waiting[q] = struct{}{}
	}
	return b
}
