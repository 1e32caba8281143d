package raftstore

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
)

// Propose hands writes to the shard. See Write for how and when it is answered.
func (g *Group) Propose(w *replica.Write) {
	c := &writeCall{Write: w}
	if len(w.Ops) == 0 {
		c.refuse(phaseWaiting, kverr.New(kverr.Invalid, "the write has no operations"))
		return
	}
	if c.growing = growing(w.Ops); c.growing > replica.MaxGrowingOps {
		c.refuse(phaseWaiting, kverr.New(kverr.TooLarge, "the write has %d operations that return or rewrite existing values; at most %d are allowed",
			c.growing, replica.MaxGrowingOps))
		return
	}
	if g.leadership.Load() == nil || g.transferring.Load() {
		c.refuse(phaseWaiting, g.unavailable())
		return
	}
	if err := g.frozen(); err != nil {
		c.refuse(phaseWaiting, err)
		return
	}
	if err := g.enqueue(c); err != nil {
		if kverr.KindOf(err) == kverr.Overloaded {
			g.store.counters.overloaded.Add(uint64(len(w.Ops)))
		}
		c.refuse(phaseWaiting, err)
	}
}

func (g *Group) enqueue(c *writeCall) error {
	shard := g.pressure()
	if err := g.store.admission.Admit(shard, c.Ops); err != nil {
		return err
	}
	c.urgent = g.store.admission.Urgent(shard, c.Ops)
	if err := g.admitsPaced(c); err != nil {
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

// overloadedRetry is the hint a refused caller gets: about the time in which a
// full queue drains by a few entries.
const overloadedRetry = 20 * time.Millisecond

// nodeFullRetry is the hint when a bound of the node is met: other shards have to
// get on first.
const nodeFullRetry = 50 * time.Millisecond

// writeQueue holds the writes that wait for their shard's proposer. Its bounds
// cover what is in flight too: a write leaves the account when it is answered
// by the log, not when it is taken.
type writeQueue struct {
	maxOps, maxBytes int
	node             *nodeBound    // of all shards together; nil for none
	ready            chan struct{} // capacity 1: something waits
	urgent           chan struct{} // capacity 1: something urgent may wait

	mu struct {
		sync.Mutex
		waiting    []*writeCall
		ops, bytes int
		closed     error       // refuses everything; nil while open
		lazy       *time.Timer // runs while only lazy writes wait
	}
}

func newWriteQueue(maxOps, maxBytes int) *writeQueue {
	q := &writeQueue{maxOps: maxOps, maxBytes: maxBytes, ready: make(chan struct{}, 1), urgent: make(chan struct{}, 1)}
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
	full := q.mu.ops+len(c.Ops) > q.maxOps || q.mu.bytes+c.bytes > q.maxBytes
	if full && q.mu.ops > 0 { // an empty queue takes anything that passed the limits
		return &kverr.Error{Kind: kverr.Overloaded, RetryAfter: overloadedRetry,
			Message: "the shard's write queue is full; try again shortly"}
	}
	if !q.node.take(len(c.Ops), c.bytes, q.mu.ops, q.mu.bytes) {
		return &kverr.Error{Kind: kverr.Overloaded, RetryAfter: nodeFullRetry,
			Message: "the node's write queues are full, or this shard has used its share of them; try again shortly"}
	}
	q.mu.ops += len(c.Ops)
	q.mu.bytes += c.bytes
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
			q.releaseLocked(len(c.Ops), c.bytes)
			continue
		}
		calls = append(calls, c)
		bytes += c.bytes
		growing += c.growing
	}
	q.mu.waiting = append(q.mu.waiting[:0], q.mu.waiting[n:]...)
	if len(q.mu.waiting) > 0 {
		signal(q.ready)
	}
	return calls, bytes
}

// release gives back the account of calls that are no longer in flight.
func (q *writeQueue) release(calls []*writeCall) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, c := range calls {
		q.releaseLocked(len(c.Ops), c.bytes)
	}
}

func (q *writeQueue) releaseLocked(ops, bytes int) {
	q.mu.ops -= ops
	q.mu.bytes -= bytes
	q.node.give(ops, bytes)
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
	for _, c := range waiting {
		q.releaseLocked(len(c.Ops), c.bytes)
	}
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
	if q.mu.ops > 0 || !still() {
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
		q.releaseLocked(len(c.Ops), c.bytes)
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

// size is how many writes wait or are in flight, and their bytes.
func (q *writeQueue) size() (ops, bytes int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.mu.ops, q.mu.bytes
}

// waitsWithin reports whether a write waits, and all that wait or are in flight have fewer bytes
// than limit.
func (q *writeQueue) waitsWithin(limit int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.mu.waiting) > 0 && q.mu.bytes < limit
}

// idle reports whether no write waits or is in flight.
func (q *writeQueue) idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.mu.ops == 0
}
