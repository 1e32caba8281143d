package writes

import (
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// writeQueue holds the writes that wait for their shard's proposer. Its bounds
// cover what is in flight too: a write leaves the account when it is answered
// by the log, not when it is taken.
type writeQueue struct {
	account *admission.Account // charged only under mu
	ready   chan struct{}      // capacity 1: something waits
	urgent  chan struct{}      // capacity 1: something urgent may wait

	mu struct {
		sync.Mutex
		waiting []*writeCall
		closed  error       // refuses everything; nil while open
		lazy    *time.Timer // runs while only lazy writes wait
	}
}

func newWriteQueue(account *admission.Account) *writeQueue {
	q := &writeQueue{account: account, ready: make(chan struct{}, 1), urgent: make(chan struct{}, 1)}
	q.mu.closed = kverr.New(kverr.Unavailable, "the replica is starting")
	q.mu.lazy = time.AfterFunc(replica.MaxLazyWait, func() { wake.Up(q.ready) })
	q.mu.lazy.Stop()
	return q
}

// put appends a call, or says why not.
func (q *writeQueue) put(c *writeCall) error {
	c.bytes = 0
	for i := range c.Ops {
		c.bytes += state.OpSize(&c.Ops[i])
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.mu.closed != nil {
		return q.mu.closed
	}
	err := q.account.Take(len(c.Ops), c.bytes)
	if err != nil {
		return err
	}
	q.mu.waiting = append(q.mu.waiting, c)
	if c.urgent {
		wake.Up(q.urgent)
	}
	switch {
	case !c.Lazy:
		wake.Up(q.ready)
	case len(q.mu.waiting) == 1: // otherwise it goes with those before it
		q.mu.lazy.Reset(replica.MaxLazyWait)
	}
	return nil
}

// take removes calls from the front until their bytes reach limit or their growing
// operations MaxGrowingOps; at least one if any waits. The calls come back in
// phaseBusy; those that the sweeper answered meanwhile are dropped.
func (q *writeQueue) take(limit int) (calls []*writeCall, bytes int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.takeLocked(q.mu.waiting, limit)
}

// takeUrgent is take for the urgent calls, which move to the front. The others keep their order.
func (q *writeQueue) takeUrgent(limit int) (calls []*writeCall, bytes int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	var urgent []*writeCall
	others := slices.DeleteFunc(q.mu.waiting, func(c *writeCall) bool {
		if c.urgent {
			urgent = append(urgent, c)
		}
		return c.urgent
	})
	q.mu.waiting = slices.Insert(others, 0, urgent...)
	calls, bytes = q.takeLocked(urgent, limit)
	if len(q.mu.waiting) > len(others) {
		wake.Up(q.urgent)
	}
	return calls, bytes
}

// takeLocked takes from the given calls, which are at the front of the queue.
func (q *writeQueue) takeLocked(front []*writeCall, limit int) (calls []*writeCall, bytes int) {
	q.mu.lazy.Stop()
	n, growing := 0, 0
	for _, c := range front {
		if len(calls) > 0 && (bytes+c.bytes > limit || growing+c.growing > replica.MaxGrowingOps) {
			break
		}
		n++
		if !c.move(phaseWaiting, phaseBusy) {
			q.account.Release(len(c.Ops), c.bytes)
			continue
		}
		calls = append(calls, c)
		bytes += c.bytes
		growing += c.growing
	}
	q.mu.waiting = append(q.mu.waiting[:0], q.mu.waiting[n:]...)
	if len(q.mu.waiting) > 0 {
		wake.Up(q.ready)
		return calls, bytes
	}
	select {
	case <-q.ready: // left by a call that was just taken; it would give the next lazy one an entry of its own
	default:
	}
	return calls, bytes
}

// release gives back the account of calls that are no longer in flight.
func (q *writeQueue) release(calls []*writeCall) {
	for _, c := range calls {
		q.account.Release(len(c.Ops), c.bytes)
	}
}

// open lets writes in if still, asked under the queue's lock, says so. A leadership first
// ends and then closes the queue, so an open that comes late does not undo that.
func (q *writeQueue) open(still func() bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if still() {
		q.mu.closed = nil
	}
}

// close refuses writes with err, those that wait too.
func (q *writeQueue) close(err error) {
	q.mu.Lock()
	waiting := q.mu.waiting
	q.mu.waiting = nil
	q.mu.closed = err
	q.release(waiting)
	q.mu.Unlock()
	for _, c := range waiting {
		c.refuse(phaseWaiting, err)
	}
}

// closeIdle closes the queue if no write waits or is in flight, and still, asked under
// the queue's lock, says so: the next leadership may have opened it.
func (q *writeQueue) closeIdle(err error, still func() bool) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.account.Empty() || !still() {
		return false
	}
	q.mu.closed = err
	return true
}

// expire answers the waiting calls whose deadline has passed, and takes them off
// the account: a shard that stands still must not hold what nobody waits for.
func (q *writeQueue) expire(now time.Time, why func(*writeCall) error) {
	q.mu.Lock()
	var late []*writeCall
	q.mu.waiting = slices.DeleteFunc(q.mu.waiting, func(c *writeCall) bool {
		if !now.After(c.Deadline) || !c.move(phaseWaiting, phaseBusy) {
			return false
		}
		late = append(late, c)
		q.account.Release(len(c.Ops), c.bytes)
		return true
	})
	q.mu.Unlock()
	for _, c := range late {
		c.refuse(phaseBusy, why(c))
	}
}

// waitsWithin reports whether a write waits, and all that wait or are in flight have fewer bytes
// than limit.
func (q *writeQueue) waitsWithin(limit int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	_, bytes := q.account.Size()
	return len(q.mu.waiting) > 0 && bytes < limit
}
