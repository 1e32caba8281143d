package watch

import (
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/internal/wake"
)

const (
	// queueBytes bounds a queue. An event counts once, and referenceBytes for each watcher that gets it.
	queueBytes     = 16 << 20
	referenceBytes = 16
	// reserveBytes is how much memory a queue reserves ahead.
	reserveBytes = 4 << 10
)

// watcher is one watch of a subscriber.
type watcher struct {
	id                       int64
	span                     mvcc.Span
	start                    int64 // 0 for the present
	prevKV, noPut, noDelete  bool
	fragment, progressNotify bool

	// These belong to the subscriber.
	queue  *queue
	behind bool
	ended  bool
	busy   bool // it has had events since the last periodic progress

	// The lock of the feed guards these, except for next while the watcher is behind.
	next    int64 // it wants no event before this revision
	node    *node // nil unless it is attached
	pending []*event
}

func (w *watcher) wants(e *mvcc.Event) bool {
	if e.Deleted() {
		return !w.noDelete
	}
	return !w.noPut
}

// queue is what a feed has for one subscriber. The lock of the feed guards it.
type queue struct {
	wake   chan struct{}
	memory *clientmem.Account

	ready           []*watcher // those with pending events
	fallen          []*watcher // those that are no longer attached
	last            *event
	bytes, reserved int
}

// push reports false if there is no room (EW6).
func (q *queue) push(w *watcher, e *event) bool {
	bytes := q.bytes + referenceBytes
	if e != q.last {
		bytes += e.memory()
	}
	if bytes > q.reserved {
		if bytes > queueBytes || q.memory.Cover(bytes+reserveBytes) != nil {
			return false
		}
		q.reserved = bytes + reserveBytes
	}
	q.bytes = bytes
	q.last = e
	if len(w.pending) == 0 {
		q.ready = append(q.ready, w)
		wake.Up(q.wake)
	}
	w.pending = append(w.pending, e)
	return true
}

// batch has all that was queued up to a revision.
type batch struct {
	revision   int64
	deliveries []delivery
	fallen     []*watcher
	bytes      int
}

type delivery struct {
	watcher *watcher
	events  []*event
}

func (q *queue) take(revision int64) batch {
	b := batch{revision: revision, deliveries: make([]delivery, 0, len(q.ready)), fallen: q.fallen, bytes: q.bytes}
	var unfinished []*watcher
	for _, w := range q.ready {
		n := countBefore(w.pending, revision+1)
		if n > 0 {
			b.deliveries = append(b.deliveries, delivery{w, w.pending[:n]})
		}
		if n < len(w.pending) {
			w.pending = w.pending[n:]
			unfinished = append(unfinished, w)
		} else {
			w.pending = nil
		}
	}
	q.ready = unfinished
	q.fallen = nil
	if len(unfinished) == 0 {
		q.reset()
	}
	return b
}

func (q *queue) reset() {
	q.memory.Release()
	q.ready = nil
	q.fallen = nil
	q.last = nil
	q.bytes = 0
	q.reserved = 0
}
