package raftstore

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/admission"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
)

// Propose hands writes to the shard. See Write for how and when it is answered.
func (g *Group) Propose(w *replica.Write) {
	c := &writeCall{Write: w}
	err := g.enqueue(c)
	if err == nil {
		return
	}
	if kverr.KindOf(err) == kverr.Overloaded {
		g.store.counters.overloaded.Add(uint64(len(w.Ops)))
	}
	c.refuse(phaseWaiting, err)
}

func (g *Group) enqueue(c *writeCall) (err error) {
	c.growing = growing(c.Ops)
	t := g.leadership.Load()
	switch {
	case len(c.Ops) == 0:
		return kverr.New(kverr.Invalid, "the write has no operations")
	case c.growing > replica.MaxGrowingOps:
		return kverr.New(kverr.TooLarge, "the write has %d operations that return or rewrite existing values; at most %d are allowed",
			c.growing, replica.MaxGrowingOps)
	case t == nil || g.transferring.Load():
		return g.unavailable()
	}
	if err := g.frozen(); err != nil {
		return err
	}
	c.urgent, err = g.admission.Admit(c.Write, &t.flow)
	if err != nil {
		return err
	}
	return g.queue.put(c)
}

func growing(ops []state.Op) (n int) {
	for i := range ops {
		if ops[i].Grows() {
			n++
		}
	}
	return n
}

// A call moves through these phases. Whoever swaps it out of a phase owns the
// next step, so Done runs exactly once and never while the caller's buffers are
// being read.
const (
	phaseWaiting  = iota // queued; the sweeper may answer it
	phaseBusy            // its buffers are being read; nobody else may answer it
	phaseProposed        // encoded; the apply loop or the sweeper may answer it
	phaseAnswered
)

// writeCall is one Write on its way.
type writeCall struct {
	*replica.Write
	phase   atomic.Int32
	bytes   int
	growing int    // see MaxGrowingOps
	urgent  bool   // it does not wait for flow control
	blocked []bool // by operation: it waits for cache leases and is not in the entry; nil for none
	// entry is nil unless the call is in an entry. It is set in phaseBusy.
	entry *entryProgress
}

// proposed is how many of the call's operations are in its entry.
func (c *writeCall) proposed() int {
	n := len(c.Ops)
	for _, blocked := range c.blocked {
		if blocked {
			n--
		}
	}
	return n
}

func (c *writeCall) appendProposed(ops []state.Op) []state.Op {
	if c.blocked == nil {
		return append(ops, c.Ops...)
	}
	for i, blocked := range c.blocked {
		if !blocked {
			ops = append(ops, c.Ops[i])
		}
	}
	return ops
}

func (c *writeCall) move(from, to int32) bool { return c.phase.CompareAndSwap(from, to) }

// refuse answers with err if the call is still in phase from.
func (c *writeCall) refuse(from int32, err error) bool {
	if !c.move(from, phaseAnswered) {
		return false
	}
	c.entry.copyTo(&c.Timeline)
	c.Done(nil, 0, err)
	return true
}

// answer completes a call with the results of its proposed operations.
func (c *writeCall) answer(results []state.Result, version uint64) {
	if c.move(phaseProposed, phaseAnswered) {
		c.entry.copyTo(&c.Timeline)
		c.Done(lease.WithBlocked(results, c.blocked), version, nil)
	}
}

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
	q.mu.lazy = time.AfterFunc(replica.MaxLazyWait, func() { signal(q.ready) })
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
		signal(q.urgent)
	}
	switch {
	case !c.Lazy:
		signal(q.ready)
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
		signal(q.urgent)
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
		signal(q.ready)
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

func signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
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
