package blocking

import (
	"cmp"
	"container/heap"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/collection"
)

// reservationTimeout is how long a ticket may keep elements from the later ones. It exceeds answerTimeout.
const reservationTimeout = 2 * time.Second

type status = peerv1.WaitNotice_Status

const (
	unanswered = peerv1.WaitNotice_STATUS_UNSPECIFIED
	empty      = peerv1.WaitNotice_STATUS_EMPTY
	behind     = peerv1.WaitNotice_STATUS_BEHIND
	wrongType  = peerv1.WaitNotice_STATUS_WRONG_TYPE
	ready      = peerv1.WaitNotice_STATUS_READY
	dropped    = peerv1.WaitNotice_STATUS_DROPPED
)

// entry is a ticket on the server. It waits until it has a reservation or is removed.
type entry struct {
	*peerv1.WaitTicket
	session     *session
	queue       *queue
	since       time.Time
	waits       bool
	place       int // in its ageHeap, unless it is a reader
	reservation *time.Timer
}

type entrySet map[*entry]bool

func (e *entry) size() int { return TicketBytes + len(e.Key) + len(e.Group) }

func (e *entry) notify(s status, version uint64) {
	leader := e.queue.feed.leader
	e.session.out.Push(&peerv1.WaitNotice{Id: e.Id, Status: s, Version: version, Shard: uint64(leader.Shard), Term: leader.Term})
}

// queue has the tickets of one key and audience.
type queue struct {
	feed     *feed
	key      []byte
	audience audience
	entries  entrySet
	poppers  [collection.Namespace + 1]ageHeap // the waiting entries that pop, by type
	readers  entrySet                          // those that do not
	version  uint64                            // of the key in the last read
	fresh    entrySet                          // added since the last read began
	behind   entrySet                          // yet to be told that the key is empty
	reserved int64                             // elements
	history

	stale, reading bool
}

func (q *queue) addLocked(e *entry) {
	if e.Count == 0 {
		q.readers[e] = true
	} else {
		heap.Push(&q.poppers[e.Type], e)
	}
	e.queue, e.waits, q.entries[e], q.fresh[e] = q, true, true, true
	q.invalidateLocked()
}

// leavePlaceLocked ends the notices for an entry.
func (e *entry) leavePlaceLocked() {
	q := e.queue
	if e.waits = false; e.Count > 0 {
		heap.Remove(&q.poppers[e.Type], e.place)
	}
	delete(q.readers, e)
	delete(q.fresh, e)
	delete(q.behind, e)
}

func (e *entry) removeLocked() {
	q := e.queue
	if !q.entries[e] {
		return
	}
	delete(e.session.entries, e.Id)
	if delete(q.entries, e); len(q.entries) == 0 {
		q.feed.forgetLocked(q)
	}
	q.feed.server.opts.Memory.Adjust(-e.size())
	if e.waits {
		e.leavePlaceLocked()
		return
	}
	e.reservation.Stop()
	q.reserved -= int64(e.Count)
	q.invalidateLocked() // it may not have popped (BL3)
}

func (q *queue) dropLocked() {
	for e := range q.entries {
		if e.waits {
			e.notify(dropped, 0)
		}
		e.removeLocked()
	}
}

// invalidateLocked has the key read again if any ticket is waiting.
func (q *queue) invalidateLocked() {
	q.stale = q.stale || len(q.readers) > 0
	for _, poppers := range q.poppers {
		q.stale = q.stale || len(poppers) > 0
	}
	if q.stale && !q.reading {
		q.reading = true
		q.feed.server.goLocked(q.refresh)
	}
}

func (q *queue) refresh() {
	mu := &q.feed.server.mu
	mu.Lock()
	defer mu.Unlock()
	for q.stale {
		// A reservation that ends during the read still counts, because the read may precede its pop.
		fresh, reserved := q.fresh, q.reserved
		q.fresh, q.stale = make(entrySet), false
		mu.Unlock()
		c := q.feed.read(q.key, q.audience)
		mu.Lock()
		if c == nil {
			q.dropLocked()
			break
		}
		q.offerLocked(c, reserved)
		q.wakeReadersLocked(c, fresh)
		q.explainLocked(c, fresh)
	}
	q.reading = false
}

// offerLocked wakes the oldest tickets until all elements are reserved (BL1).
func (q *queue) offerLocked(c *contents, reserved int64) {
	for poppers := &q.poppers[c.Type]; len(*poppers) > 0 && reserved < c.Count; {
		oldest := (*poppers)[0]
		couldTakeReserved := reserved > 0 && reserved+int64(oldest.Count) > c.Count
		if couldTakeReserved {
			return // It gets the rest when the earlier tickets have popped.
		}
		reserved += int64(oldest.Count)
		oldest.wakeLocked(c.version)
	}
}

// wakeReadersLocked wakes the readers for which this version has news. Unless it is new, only fresh ones can be.
func (q *queue) wakeReadersLocked(c *contents, fresh entrySet) {
	q.relevant = cmp.Or(q.relevant, c.version)
	candidates := fresh
	if c.version != q.version {
		candidates, q.version = q.readers, c.version
	}
	for e := range candidates {
		if q.readers[e] && c.Count > 0 && c.Type == collection.Type(e.Type) && q.hasNewsFor(e.SeenVersion, c.version) {
			e.wakeLocked(c.version)
		}
	}
}

func (e *entry) wakeLocked(version uint64) {
	q := e.queue
	e.leavePlaceLocked()
	q.reserved += int64(e.Count)
	e.reservation = time.AfterFunc(reservationTimeout, func() {
		q.feed.server.mu.Lock()
		defer q.feed.server.mu.Unlock()
		e.removeLocked()
	})
	e.notify(ready, version)
}

// explainLocked tells the tickets that were added before the read why they have to wait.
func (q *queue) explainLocked(c *contents, fresh entrySet) {
	if c.Count == 0 {
		for e := range q.behind {
			e.notify(empty, 0)
		}
		clear(q.behind)
	}
	for e := range fresh {
		switch {
		case !e.waits:
		case c.version != 0 && c.Type != collection.Type(e.Type):
			e.notify(wrongType, 0)
		case c.Count > 0 && e.Count > 0:
			q.behind[e] = true
			e.notify(behind, 0)
		default:
			e.notify(empty, 0)
		}
	}
}
