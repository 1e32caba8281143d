package leasetimers

import (
	"container/heap"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/mvcc"
)

// The limits of a TTL in seconds. They are etcd's, with its default election timeout.
const (
	MinTTL = 2
	MaxTTL = 9_000_000_000
)

const (
	// minGrace is the least time that a lease gets when its timer restarts. It covers a client's connection
	// attempt that has to time out, its backoff, and the next attempt.
	minGrace = 5 * time.Second
	// abandonedAfter is how long the steps of a namespace are left to whoever has made them necessary.
	abandonedAfter = 2 * time.Second
)

// table has the timers of one namespace in one leadership.
type table struct {
	key     []byte
	state   mvcc.State
	term    int64         // the highest that a confirmation has brought
	version uint64        // the shard's, as of which state is known
	changed time.Duration // when the namespace was last written

	timers map[int64]*timer
	queue  queue    // the timers that run
	doomed []*timer // the others, whose expiration is decided

	// revoked has the IDs that the listing may still bring, but must not add. It is nil once the table has
	// all leases.
	revoked map[int64]bool
	// interrupted says that the timers must restart as soon as the namespace serves again (LT3).
	interrupted bool
	// stepping says that the timers have taken on the steps of the namespace.
	stepping bool
}

type timer struct {
	mvcc.Lease
	due   time.Duration
	index int // in the queue, or -1 if the lease is doomed
}

func (l *timer) ttl() time.Duration { return time.Duration(min(l.TTL, MaxTTL)) * time.Second }

func (l *timer) grace() time.Duration { return max(l.ttl(), minGrace) }

func (l *timer) isDoomed() bool { return l.index < 0 }

func newTable(key []byte, now time.Duration) *table {
	return &table{key: key, changed: now, timers: make(map[int64]*timer), revoked: make(map[int64]bool)}
}

func (t *table) complete() bool { return t.revoked == nil }

func (t *table) unready() bool { return t.state.Deleting || t.state.Copied }

// needsWork reports whether a worker has something to do.
func (t *table) needsWork(now time.Duration) bool {
	switch {
	case t.unready():
		return t.stepping || now-t.changed >= abandonedAfter
	case t.state.Importing:
		return false
	}
	return t.interrupted || !t.complete() || len(t.doomed) > 0 || t.anyDue(now)
}

func (t *table) anyDue(now time.Duration) bool { return len(t.queue) > 0 && t.queue[0].due <= now }

// setState ignores a state that is older than the known one.
func (t *table) setState(state mvcc.State, version uint64) {
	if version < t.version {
		return
	}
	t.state = state
	t.version = version
	t.interrupted = t.interrupted || state.Importing || state.Copied
	t.stepping = t.stepping && t.unready()
}

// follow applies a grant or a revocation.
func (t *table) follow(l mvcc.Lease, now time.Duration) {
	t.remove(l.ID)
	if l.Serial != 0 {
		granted := &timer{Lease: l}
		t.add(granted, now+granted.ttl())
	}
}

// addListed adds a lease that earlier leaders may have renewed, unless the table has later news of it.
func (t *table) addListed(l mvcc.Lease, now time.Duration) {
	if t.timers[l.ID] == nil && !t.revoked[l.ID] {
		listed := &timer{Lease: l}
		t.add(listed, now+listed.grace())
	}
}

func (t *table) add(l *timer, due time.Duration) {
	l.due = due
	t.timers[l.ID] = l
	heap.Push(&t.queue, l)
}

func (t *table) remove(id int64) {
	if !t.complete() {
		t.revoked[id] = true
	}
	switch l := t.timers[id]; {
	case l == nil:
	case l.isDoomed():
		t.doomed = slices.DeleteFunc(t.doomed, func(other *timer) bool { return other == l })
	default:
		heap.Remove(&t.queue, l.index)
	}
	delete(t.timers, id)
}

func (t *table) renew(l *timer, now time.Duration) {
	l.due = now + l.ttl()
	heap.Fix(&t.queue, l.index)
}

// restart leaves doomed leases alone, because their revocations may be in the log (LT1).
func (t *table) restart(now time.Duration) {
	for _, l := range t.queue {
		l.due = now + l.grace()
	}
	heap.Init(&t.queue)
	t.interrupted = false
}

// doom decides the expiration of leases that were due at some time, and returns all that are decided.
func (t *table) doom(due time.Duration) (leases []mvcc.Lease) {
	for !t.interrupted && len(t.doomed) < batchLeases && t.anyDue(due) {
		t.doomed = append(t.doomed, heap.Pop(&t.queue).(*timer))
	}
	for _, l := range t.doomed {
		leases = append(leases, l.Lease)
	}
	return leases
}

// queue implements heap.Interface, with the timer that is due next on top.
type queue []*timer

func (q queue) Len() int           { return len(q) }
func (q queue) Less(i, j int) bool { return q[i].due < q[j].due }

func (q queue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].index = i
	q[j].index = j
}

func (q *queue) Push(x any) {
	l := x.(*timer)
	l.index = len(*q)
	*q = append(*q, l)
}

func (q *queue) Pop() any {
	last := len(*q) - 1
	l := (*q)[last]
	l.index = -1
	*q = slices.Delete(*q, last, last+1)
	return l
}
