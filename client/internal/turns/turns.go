package turns

import (
	"container/list"
	"slices"
	"sync"
	"time"
)

// A queue stands still if no run has ended for some multiple of the usual time, within these bounds.
const (
	stallRuns = 4
	minStall  = 250 * time.Millisecond
	maxStall  = time.Second
)

// Table has the queues of one client. Its zero value is empty, and it is safe for concurrent use.
type Table struct {
	mu     sync.Mutex
	queues map[string]*queue
}

// queue exists while its key has a holder.
type queue struct {
	table   *Table
	key     string
	holders int
	waiters list.List // of *Ticket
	usual   Times
	starved time.Time   // when a holder last won only through a reservation
	stall   *time.Timer // runs while there are waiters
}

// Times says how long a run takes, and how much of that is its commit.
type Times struct{ Run, Commit time.Duration }

// Ticket is the part of one call in the queues. The table's mutex guards it.
type Ticket struct {
	table   *Table
	queues  []*queue      // whose turn it has, or the one in which it waits
	place   *list.Element // while it waits
	granted chan struct{}
}

// NewTicket returns a ticket without turns. Its owner must call Leave in the end.
func (t *Table) NewTicket() *Ticket { return &Ticket{table: t} }

// Enter asks to commit a change of some distinct keys. It returns "" if the call has the turn of one of
// them, or has now got all. Otherwise the call is queued for the busiest key, which Enter returns.
func (k *Ticket) Enter(keys []string) (busy string) {
	t := k.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if slices.ContainsFunc(k.queues, func(q *queue) bool { return slices.Contains(keys, q.key) }) {
		return ""
	}
	k.leave()
	var longest *queue
	for _, key := range keys {
		if q := t.queues[key]; q != nil && (longest == nil || q.waiters.Len() > longest.waiters.Len()) {
			longest = q
		}
	}
	if longest != nil {
		k.join(longest, longest.waiters.PushBack(k))
		return longest.key
	}
	if t.queues == nil {
		t.queues = make(map[string]*queue)
	}
	for _, key := range keys {
		q := &queue{table: t, key: key, holders: 1}
		t.queues[key], k.queues = q, append(k.queues, q)
	}
	return ""
}

// Yield is for a call that has had a conflict. If it shares a turn, it returns to the front of that
// queue, and Yield reports true. Otherwise it keeps its turns through a pause.
func (k *Ticket) Yield(pause time.Duration) (queued bool) {
	k.table.mu.Lock()
	defer k.table.mu.Unlock()
	for i, q := range k.queues {
		if q.holders > 1 {
			q.holders--
			k.queues = slices.Delete(k.queues, i, i+1)
			k.leave()
			k.join(q, q.waiters.PushFront(k))
			return true
		}
		q.watch(pause)
	}
	return false
}

// Granted returns a channel that is closed when a queued call has its turn.
func (k *Ticket) Granted() <-chan struct{} { return k.granted }

// Note adds a run to the moving averages of the call's keys.
func (k *Ticket) Note(took Times) {
	k.table.mu.Lock()
	defer k.table.mu.Unlock()
	for _, q := range k.queues {
		if q.usual == (Times{}) {
			q.usual = took
		}
		q.usual.Run += (took.Run - q.usual.Run) / 4
		q.usual.Commit += (took.Commit - q.usual.Commit) / 4
	}
}

// Usual returns how long recent runs on the call's keys have taken. It is zero without contention.
func (k *Ticket) Usual() (usual Times) {
	k.table.mu.Lock()
	defer k.table.mu.Unlock()
	for _, q := range k.queues {
		usual = Times{max(usual.Run, q.usual.Run), max(usual.Commit, q.usual.Commit)}
	}
	return usual
}

// NoteStarved records that the call could not commit without a reservation.
func (k *Ticket) NoteStarved() {
	k.table.mu.Lock()
	defer k.table.mu.Unlock()
	for _, q := range k.queues {
		q.starved = time.Now()
	}
}

// StarvedWithin reports whether an earlier holder of the call's turns has recently noted that.
func (k *Ticket) StarvedWithin(d time.Duration) bool {
	k.table.mu.Lock()
	defer k.table.mu.Unlock()
	return slices.ContainsFunc(k.queues, func(q *queue) bool { return time.Since(q.starved) < d })
}

// Leave gives up the call's turns or its place. It may be repeated.
func (k *Ticket) Leave() {
	k.table.mu.Lock()
	defer k.table.mu.Unlock()
	k.leave()
}

func (k *Ticket) leave() {
	for _, q := range k.queues {
		if k.place == nil {
			q.holders--
			q.admit(1)
			continue
		}
		q.waiters.Remove(k.place)
		if q.waiters.Len() == 0 {
			q.watch(0)
		}
	}
	k.queues, k.place = nil, nil
}

func (k *Ticket) join(q *queue, place *list.Element) {
	k.queues, k.place, k.granted = []*queue{q}, place, make(chan struct{})
	if q.waiters.Len() == 1 {
		q.watch(0)
	}
}

// admit gives the turn to up to n waiters.
func (q *queue) admit(n int) {
	for range min(n, q.waiters.Len()) {
		next := q.waiters.Remove(q.waiters.Front()).(*Ticket)
		next.place = nil
		q.holders++
		close(next.granted)
	}
	q.watch(0)
	if q.holders == 0 {
		delete(q.table.queues, q.key)
	}
}

// watch restarts the time after which the queue stands still.
func (q *queue) watch(pause time.Duration) {
	if q.stall != nil {
		q.stall.Stop()
		q.stall = nil
	}
	if q.waiters.Len() == 0 {
		return
	}
	var timer *time.Timer
	timer = time.AfterFunc(pause+min(max(stallRuns*q.usual.Run, minStall), maxStall), func() {
		q.table.mu.Lock()
		defer q.table.mu.Unlock()
		if q.stall == timer {
			q.admit(q.holders)
		}
	})
	q.stall = timer
}
