package client

import (
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/fairshare"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the queues of calls at a connection, and makes frames of them.

const (
	// maxInFlight and maxInFlightBytes bound what one connection has sent without
	// an answer. Further calls wait in their queues, and so do their callers: that
	// is the back-pressure.
	maxInFlight      = 8192
	maxInFlightBytes = 16 << 20
	// callOverhead is what a call in flight counts beside its key, its value and
	// the expected size of its answer. The nodes count the same.
	callOverhead = 512
	// firstReadEstimate is the expected size of a read's answer before the
	// connection has seen one.
	firstReadEstimate = 4 << 10
	// pruneQueuesAt is the number of shard queues at which the empty ones are dropped.
	pruneQueuesAt = 1024
)

// shardQueue is the calls for one shard at a connection: those that wait, and the size of
// those in flight. Calls whose shard is not known yet have a queue too, that of shard 0.
//
// Each shard may have as much in flight as it leaves free for others (P8, see package
// quota), so there is always room for shards that answer.
type shardQueue struct {
	shard      shardmap.ShardID
	calls      callQueue
	sent       int // in flight
	bytes      int // of those
	prev, next *shardQueue
	listed     bool // in the connection's list of queues with waiting calls
}

// connQueue is all shard queues of one connection. They take turns.
type connQueue struct {
	byShard      map[shardmap.ShardID]*shardQueue
	head, tail   *shardQueue // those with waiting calls, in the order of their turns
	waiting      int         // queues in the list
	queued       int         // calls that wait
	sent         int         // calls in flight
	bytes        int         // of those
	requestBytes int         // of their keys and values
	readEstimate int         // expected bytes of the next read's answer
}

func (q *connQueue) init() {
	q.byShard = make(map[shardmap.ShardID]*shardQueue)
	q.readEstimate = firstReadEstimate
}

// forShard is the queue of a shard, which it makes if there is none.
func (q *connQueue) forShard(shard shardmap.ShardID) *shardQueue {
	s := q.byShard[shard]
	if s == nil {
		if len(q.byShard) >= pruneQueuesAt {
			q.prune()
		}
		s = &shardQueue{shard: shard}
		q.byShard[shard] = s
	}
	return s
}

// prune drops the queues in which there is nothing.
func (q *connQueue) prune() {
	for shard, s := range q.byShard {
		if s.calls.count == 0 && s.sent == 0 {
			delete(q.byShard, shard)
		}
	}
}

// push puts a call at the end of its shard's queue.
func (q *connQueue) push(s *shardQueue, c *call) {
	c.try.queue = s
	s.calls.push(c)
	q.queued++
	if !s.listed {
		q.list(s)
	}
}

// remove takes a waiting call out of its queue.
func (q *connQueue) remove(c *call) {
	s := c.try.queue
	s.calls.remove(c)
	q.queued--
	if s.calls.count == 0 {
		q.unlist(s)
	}
}

func (q *connQueue) list(s *shardQueue) {
	s.prev, s.next, s.listed = q.tail, nil, true
	if q.tail == nil {
		q.head = s
	} else {
		q.tail.next = s
	}
	q.tail = s
	q.waiting++
}

func (q *connQueue) unlist(s *shardQueue) {
	if s.prev == nil {
		q.head = s.next
	} else {
		s.prev.next = s.next
	}
	if s.next == nil {
		q.tail = s.prev
	} else {
		s.next.prev = s.prev
	}
	s.prev, s.next, s.listed = nil, nil, false
	q.waiting--
}

// rotate puts a queue behind the others, whose turns come first now.
func (q *connQueue) rotate(s *shardQueue) {
	if q.waiting > 1 {
		q.unlist(s)
		q.list(s)
	}
}

func (c *call) requestBytes() int { return len(c.key) + len(c.value) + c.txnBytes }

// cost is how much of the bounds a call will take.
func (q *connQueue) cost(c *call) int {
	cost := callOverhead + c.requestBytes()
	if !c.isWrite() {
		cost += q.readEstimate
	}
	return cost
}

// full reports whether a call of this cost must wait for the answer to any other. One call
// may always go, whatever its size.
func (q *connQueue) full(cost int) bool {
	return q.sent > 0 && (q.sent >= maxInFlight || q.bytes+cost > maxInFlightBytes)
}

// quotaFull reports whether it must wait for the answer to a call of its own shard.
func (q *connQueue) quotaFull(s *shardQueue, cost int) bool {
	return s.sent > 0 && !(fairshare.Fits(s.sent, q.sent, 1, maxInFlight) && fairshare.Fits(s.bytes, q.bytes, cost, maxInFlightBytes))
}

// addInFlight counts a call that is sent.
func (q *connQueue) addInFlight(c *call, cost int) {
	s := c.try.queue
	c.try.cost = cost
	s.sent++
	s.bytes += cost
	q.sent++
	q.bytes += cost
	q.requestBytes += c.requestBytes()
}

// removeInFlight counts a call out that is not in flight any more.
func (q *connQueue) removeInFlight(c *call) {
	s := c.try.queue
	s.sent--
	s.bytes -= c.try.cost
	q.sent--
	q.bytes -= c.try.cost
	q.requestBytes -= c.requestBytes()
}

// noteValueSize updates readEstimate with the largest value of a frame.
func (q *connQueue) noteValueSize(largest int) {
	q.readEstimate = max(largest, q.readEstimate-q.readEstimate/8)
}

const (
	// maxFrameOperations bounds a frame beside its bytes.
	maxFrameOperations = 1024
	// maxFrameParts bounds a frame's operations, compares and leaves together. A node
	// takes four times as many.
	maxFrameParts = 8 << 10
	// operationOverhead is the most that an operation takes on the wire beside
	// its key, value and transaction: fourteen numbers of up to 12 bytes, an 18-byte
	// id, seven small ones, and the lengths.
	operationOverhead = 240
)

// frameCost is an upper bound of a call's bytes in a frame.
func frameCost(c *call) int { return operationOverhead + c.requestBytes() }

// frameParts is how many parts a call has in a frame.
func frameParts(c *call) int {
	if c.txn == nil {
		return 1
	}
	parts := 1 + len(c.txn.Compares) + len(c.txn.Then) + len(c.txn.Otherwise)
	for _, compare := range c.txn.Compares {
		parts += len(compare.GetRange().GetVersions())
	}
	return parts
}

// nextFrame builds the next frame from the queues: as much as fits the frame and the bounds
// of what may be in flight, from each queue in turn. It returns nil when there is nothing
// to send, or nothing may be sent; write then waits for kick.
//
// The frame has memory of its own, because gRPC's stats handlers may look at it after Send
// has returned.
func (n *conn) nextFrame() *kvv1.ClientFrame {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.held != nil { // first and in any phase, since writers are waiting for these
		if updates := n.held.TakeUpdates(); len(updates) > 0 {
			if n.held.Any() { // renewals are answered
				n.health.Expect(n.client.now())
			}
			return &kvv1.ClientFrame{Leases: updates}
		}
	}
	if n.ping {
		n.ping = false
		return &kvv1.ClientFrame{Ping: true}
	}
	if frame := n.routes.nextFrame(); frame != nil {
		return frame
	}
	var chosen callQueue
	data := 0
	if n.inPhase(phaseReady) {
		chosen, data = n.chooseLocked()
	}
	count := chosen.count
	if count == 0 {
		n.writerIdle = true
		return nil
	}
	n.client.counters.frames.Add(1)
	n.client.counters.operations.Add(uint64(count))
	b := frameBuilder{operations: make([]kvv1.Operation, count), data: make([]byte, 0, data), now: n.client.now()}
	if n.client.cache != nil {
		b.boot = n.client.cfg.clock.Boot()
	}
	frame := &kvv1.ClientFrame{Operations: make([]*kvv1.Operation, count)}
	numbers := n.client.numbers
	numbers.mu.Lock()
	for i := range count {
		c := chosen.pop()
		n.nextID++
		c.try.id, c.try.stage, c.try.at, c.try.boot = n.nextID, stageSent, b.now, b.boot
		n.addPendingLocked(c)
		if c.attempts++; c.attempts > 1 {
			n.client.counters.retries.Add(1)
		}
		if c.isWrite() && c.identity == identityNumbered && c.number.session == nil {
			c.number = numbers.openLocked()
			c.notAfter = n.client.shardTime.expiry(c.deadline-b.now, c.try.route)
		}
		frame.Operations[i] = b.add(i, c, n.session)
		frame.Operations[i].Relay = c.wantsRelay(frame.Operations[i])
		frame.Operations[i].RestoreFence = n.client.cfg.restoreFence
	}
	frame.LowestOpen = n.session.lowest.Load()
	numbers.mu.Unlock()
	return frame
}

// chooseLocked moves the calls of the next frame out of their queues and into flight, and
// says how many bytes their keys and values have. A queue whose quota is used up is passed
// over, so that trouble in one shard stays in that shard (P8). The first call always fits a
// frame: it was checked against the limits that the server named.
func (n *conn) chooseLocked() (chosen callQueue, data int) {
	size, parts, ls := 0, 0, &n.queue
	for passed := 0; passed < ls.waiting && chosen.count < maxFrameOperations; {
		l := ls.head
		c := l.calls.head
		cost := ls.cost(c)
		if ls.full(cost) || chosen.count > 0 && (size+frameCost(c) > n.maxFrame || parts+frameParts(c) > maxFrameParts) {
			break
		}
		if ls.quotaFull(l, cost) {
			ls.rotate(l)
			passed++
			continue
		}
		passed = 0
		ls.rotate(l)
		ls.remove(c)
		ls.addInFlight(c, cost)
		chosen.push(c)
		size += frameCost(c)
		parts += frameParts(c)
		data += len(c.key) + len(c.value)
	}
	return chosen, data
}

// frameBuilder fills the operations of one frame.
type frameBuilder struct {
	operations []kvv1.Operation
	data       []byte // all keys and values
	now        instant
	boot       time.Duration
}

func (b *frameBuilder) add(i int, c *call, own *clientSession) *kvv1.Operation {
	op := &b.operations[i]
	op.Id = c.try.id
	op.Kind = verbs[c.verb].kind
	if c.txn != nil {
		op.Kind = kvv1.OperationKind_OPERATION_KIND_TXN
	}
	op.Key = b.copy(c.key)
	op.Shard, op.ArcEpoch = uint64(c.try.shard), c.try.arcEpoch
	op.TimeLeftUs = max(1, micros(c.deadline-b.now)) // 0 would mean the node's default
	if c.explanation != nil {
		askForTiming(op)
	}
	if !c.isWrite() {
		op.KeysOnly = c.verb == verbTTL || c.keysOnly
		op.Level, op.MinVersion, op.MaxAgeUs = c.level, c.minVersion, c.maxAge
		op.AnyReplica, op.IfNotVersion = c.replicas != replicaLeader, c.knownVersion
		if op.AnyType = c.anyType(); len(c.value) > 0 {
			op.Value = b.copy(c.value)
		}
		op.Spread, op.Together = c.try.isSpread(), c.together
		op.WantLease, op.LeaseIfPresent = c.leasePrefix != nil, c.used&optLeaseIfPresent != 0
		return op
	}
	op.Value = b.copy(c.value)
	op.Condition, op.IfVersion = c.condition, c.ifVersion
	op.Expiry, op.TtlUs, op.Owner = c.expiry, c.ttl, c.owner
	op.Delta, op.Txn, op.WantPrevious = c.delta, c.txn, c.previous
	switch c.identity {
	case identityNumbered:
		op.Number, op.NotAfterUs = c.number.value, c.notAfter
		if l := c.number.session; l != own {
			op.ClientId, op.LowestOpen = l.id[:], l.lowest.Load()
		}
	case identityGiven:
		// Its client id has this one number, which this client never closes: only the
		// application knows when it will not repeat the write.
		op.ClientId, op.Number, op.LowestOpen, op.NotAfterUs = b.copy(c.given.client[:]), 1, 1, c.given.notAfter
	}
	return op
}

func (b *frameBuilder) copy(p []byte) []byte {
	from := len(b.data)
	b.data = append(b.data, p...)
	return b.data[from:len(b.data):len(b.data)]
}
