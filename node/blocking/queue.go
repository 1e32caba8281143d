package blocking

import (
	"container/list"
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

// entry is a ticket on the server. It has either a place or a reservation.
type entry struct {
	*peerv1.WaitTicket
	session     *session
	queue       *queue
	since       time.Time
	place       *list.Element
	reservation *time.Timer
}

type entrySet map[*entry]bool

func (e *entry) size() int { return TicketBytes + len(e.Key) }

func (e *entry) notify(s status, version uint64) {
	leader := e.queue.feed.leader
	e.session.out.add(&peerv1.WaitNotice{Id: e.Id, Status: s, Version: version, Shard: uint64(leader.Shard), Term: leader.Term})
}

// queue has the tickets of one key.
type queue struct {
	feed     *feed
	key      []byte
	entries  entrySet
	waiting  [collection.Stream + 1]list.List // by type, oldest first
	fresh    entrySet                         // added since the last read began
	behind   entrySet                         // yet to be told that the key is empty
	reserved int64                            // elements

	stale, reading bool
}

func (q *queue) addLocked(e *entry) {
	waiting := &q.waiting[e.Type]
	older := waiting.Back()
	for older != nil && older.Value.(*entry).since.After(e.since) { // BL1
		older = older.Prev()
	}
	if older == nil {
		e.place = waiting.PushFront(e)
	} else {
		e.place = waiting.InsertAfter(e, older)
	}
	e.queue, q.entries[e], q.fresh[e] = q, true, true
	q.invalidateLocked()
}

// leavePlaceLocked ends the notices for an entry.
func (e *entry) leavePlaceLocked() {
	q := e.queue
	q.waiting[e.Type].Remove(e.place)
	e.place = nil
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
		delete(q.feed.queues, string(q.key))
	}
	q.feed.server.opts.Memory.Adjust(-e.size())
	if e.place != nil {
		e.leavePlaceLocked()
		return
	}
	e.reservation.Stop()
	q.reserved -= int64(e.Count)
	q.invalidateLocked() // it may not have popped (BL3)
}

func (q *queue) dropLocked() {
	for e := range q.entries {
		if e.place != nil {
			e.notify(dropped, 0)
		}
		e.removeLocked()
	}
}

// invalidateLocked has the key read again if any ticket is waiting.
func (q *queue) invalidateLocked() {
	for i := range q.waiting {
		q.stale = q.stale || q.waiting[i].Len() > 0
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
		c := q.feed.read(q.key)
		mu.Lock()
		if c == nil {
			q.dropLocked()
			break
		}
		q.offerLocked(c, c.Count-reserved)
		q.explainLocked(c, fresh)
	}
	q.reading = false
}

// offerLocked wakes the oldest tickets until the free elements are reserved (BL1). Readers reserve none.
func (q *queue) offerLocked(c *contents, free int64) {
	for next := q.waiting[c.Type].Front(); next != nil && free > 0; {
		e := next.Value.(*entry)
		if next = next.Next(); e.Count == 0 && e.SeenVersion == c.version {
			continue
		}
		e.leavePlaceLocked()
		free, q.reserved = free-int64(e.Count), q.reserved+int64(e.Count)
		e.reservation = time.AfterFunc(reservationTimeout, func() {
			q.feed.server.mu.Lock()
			defer q.feed.server.mu.Unlock()
			e.removeLocked()
		})
		e.notify(ready, c.version)
	}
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
		case e.place == nil:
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
