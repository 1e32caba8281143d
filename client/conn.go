package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client/internal/health"
	"github.com/ringfort/ringfort/client/internal/leasing"
	"github.com/ringfort/ringfort/client/internal/spread"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// attemptTimeout is how long the client waits for a node that answers no call before it asks
	// another replica. The health record finds most such nodes sooner.
	attemptTimeout = 2 * time.Second
	// connectTimeout is how long an attempt waits for a connection.
	connectTimeout = 500 * time.Millisecond
)

// phase is the state of a connection.
type phase int32

const (
	phaseIdle       phase = iota // not connected, because nothing needs it; takes calls
	phaseConnecting              // first try, or first after a break; takes calls
	phaseReady                   // a stream is open; takes calls
	phaseLeaving                 // the node said that it is going away
	phaseDown                    // not reachable; tried again in the background
	phaseClosed                  // for good
)

var (
	errLeaderMoved = errors.New("the shard's leader changed while the operation was in progress")
	errNoAnswer    = errors.New("the node did not respond in time")
	errLeaving     = errors.New("the node is closing the connection")
	errRetired     = errors.New("the node has left the cluster")
)

// conn is the client's one connection to one node: queued calls, a stream, and the calls
// sent on it. Its goroutines are run, which connects and then reads, write and checkHealth. A call
// given to submit comes back to its driver exactly once: through the driver's channel, or
// from withdraw or checkTimeout.
type conn struct {
	client   *Client
	seed     bool            // named by the target; never retired
	endpoint string          // as first named, by the target or the map
	expect   shardmap.NodeID // who must answer; empty: anybody (a seed)
	kick     chan struct{}   // wakes write
	ctx      context.Context // ends with the connection, never carries a call's
	cancel   context.CancelFunc
	health   *health.Record
	load     spread.Node
	scanLoad spread.Node // apart from load, because scans take longer than gets

	snapshots snapshotUses

	// For readers without the lock; written under it.
	phase   atomic.Int32
	failed  atomic.Int32                    // tries in a row that came to nothing
	known   atomic.Pointer[shardmap.NodeID] // node, once it has answered
	streams atomic.Int32                    // scans and watches that are open
	refused atomic.Int64                    // one more than the last time that nothing listened at its address
	worked  atomic.Pointer[string]          // the address of the last successful dial

	mu         sync.Mutex
	node       shardmap.NodeID // who answered; empty before the first hello
	addresses  []string        // where it may be reached, the next to try first
	cause      error           // of the last failure
	startedAt  instant         // when it was started
	queue      connQueue
	pending    map[uint64]*call // sent, by id
	overdue    map[uint64]*call // the pending writes, by the ids of their overdue attempts
	nextID     uint64
	writerIdle bool // write waits for kick
	session    *clientSession
	held       *leasing.Held // the cache leases of the current stream; nil without WithLeases
	maxFrame   int
	lastHeard  instant                 // apart from the answers to pings
	ping       bool                    // one is to be sent
	service    *services               // for scans and watches; valid while ready
	changed    chan struct{}           // closed when the phase changes
	routes     routeRequests           // of the current stream
	usedAt     instant                 // when it last connected, was asked for, or was seen busy
	unneeded   bool                    // nobody has asked for it since it was found idle, or opened as a standby
	hangUp     context.CancelCauseFunc // ends the current stream
}

func newConn(c *Client, expect shardmap.NodeID, address string) *conn {
	ctx, cancel := context.WithCancel(context.Background())
	n := &conn{
		client: c, seed: expect == "", endpoint: address, expect: expect, node: expect, addresses: []string{address},
		kick: make(chan struct{}, 1), ctx: ctx, cancel: cancel, health: health.NewRecord(&c.topology.responses),
		pending: make(map[uint64]*call), maxFrame: defaultMaxFrame, changed: make(chan struct{}),
	}
	n.queue.init()
	return n
}

// enterLocked changes the phase.
func (n *conn) enterLocked(p phase) {
	n.phase.Store(int32(p))
	close(n.changed)
	n.changed = make(chan struct{})
}

func (n *conn) inPhase(p phase) bool { return phase(n.phase.Load()) == p }

// open reports whether the connection takes calls.
func (n *conn) open() bool { return phase(n.phase.Load()) <= phaseReady }

// start connects unless somebody has already, and returns when that began.
func (n *conn) start() instant {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.useLocked(n.client.now())
	return n.startedAt
}

// useLocked connects if necessary, and keeps the connection open for idleConnTimeout.
func (n *conn) useLocked(now instant) {
	n.usedAt, n.unneeded = now, false
	if n.inPhase(phaseIdle) {
		n.startLocked()
	}
}

func (n *conn) startLocked() {
	if !n.client.spawn(n.run) {
		n.cause = ErrClosed
		n.enterLocked(phaseClosed)
		return
	}
	n.startedAt = n.client.now()
	n.enterLocked(phaseConnecting)
}

func (n *conn) wakeWriterLocked() {
	if n.writerIdle {
		n.writerIdle = false
		wake.Up(n.kick)
	}
}

// moveTo changes the phase and returns the queued calls to their drivers, and the sent ones
// too if all is set.
func (n *conn) moveTo(p phase, cause error, queued event, all bool) {
	n.mu.Lock()
	if n.inPhase(phaseClosed) {
		p, cause = phaseClosed, n.cause
	}
	n.enterLocked(p)
	n.cause = cause
	var out endedCalls
	for l := n.queue.head; l != nil; l = n.queue.head {
		c := l.calls.head
		n.queue.remove(c)
		out.add(c, queued, cause)
	}
	if all {
		for _, c := range n.pending {
			n.queue.removeInFlight(c)
			out.add(c, eventUnanswered, cause)
		}
		clear(n.pending)
		clear(n.overdue)
		n.queue.prune()
	}
	n.wakeWriterLocked()
	n.mu.Unlock()
	out.deliver()
}

// close ends the connection for good; its goroutines end soon after.
func (n *conn) close(cause error) {
	n.moveTo(phaseClosed, cause, eventUnsent, true)
	n.cancel()
}

// setAddress takes over the node's address from the map.
func (n *conn) setAddress(address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case slices.Contains(n.addresses, address):
	case n.seed:
		// Keep what the user wrote: it may be the only name reachable from here.
		n.addresses = []string{n.endpoint, address}
	default:
		n.addresses = []string{address}
	}
}

// name is the node's id, empty while unknown.
func (n *conn) name() shardmap.NodeID {
	if n == nil {
		return ""
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.node
}

// lastCause is why the node could not be reached last time, if so.
func (n *conn) lastCause() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cause
}

// submit takes over all calls of the batch, or none and says why.
func (n *conn) submit(batch *callQueue, now instant) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.useLocked(now)
	if !n.open() {
		return n.cause
	}
	n.health.Expect(now)
	var l *shardQueue
	for c := batch.pop(); c != nil; c = batch.pop() {
		c.try.stage, c.try.at = stageQueued, now
		if l == nil || l.shard != c.try.shard {
			l = n.queue.forShard(c.try.shard)
		}
		n.queue.push(l, c)
	}
	n.wakeWriterLocked()
	return nil
}

// withdraw takes a call back. It returns false when the call has ended already and is on
// its way through the driver's channel. Otherwise the stage tells whether the attempt may
// be applied.
func (n *conn) withdraw(c *call) (stage, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.takeBackLocked(c)
}

func (n *conn) takeBackLocked(c *call) (was stage, ok bool) {
	was = c.try.stage
	switch was {
	case stageNone:
		return was, false
	case stageQueued:
		n.queue.remove(c)
	case stageSent:
		n.removePendingLocked(c)
		n.wakeWriterLocked()
	}
	c.try.stage = stageNone
	return was, true
}

// checkTimeout looks at a call that has waited. If it has waited too long, the call is
// taken back with its event set. Otherwise it stays, and next is when to check again. ok is
// false when the call has ended already.
func (n *conn) checkTimeout(c *call, now instant) (over bool, next instant, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var due instant
	switch {
	case c.try.stage == stageNone:
		return false, 0, false
	case c.try.stage == stageSent && c.identity == identityNone && c.hasEffect():
		// It must not be sent again, so all it can do is wait.
		return false, c.deadline, true
	case c.try.stage == stageSent:
		// Longer each time, and longer for a node that answers other calls: it is busy,
		// or the shard is in trouble, and more copies would help neither.
		timeout := attemptTimeout << min(c.timeouts, 4)
		if n.lastHeard > c.try.at {
			timeout *= 4
		}
		due = c.try.at + timeout
	case n.inPhase(phaseReady):
		// The node or the shard is busy. While the node answers other calls it is
		// alive, and another replica would be no better.
		due = max(c.try.at, n.lastHeard) + attemptTimeout
	default:
		due = c.try.at + connectTimeout
	}
	if now < due {
		return false, due, true
	}
	if n.lastHeard <= c.try.at {
		n.health.TimedOut(now)
	}
	c.timeouts++
	was, _ := n.takeBackLocked(c)
	c.try.event, c.try.cause = eventUnsent, errNoAnswer
	if was == stageSent {
		c.try.event = eventUnanswered
		if c.hasEffect() {
			c.overdue = append(c.overdue, sentAttempt{n, c.try.id})
		}
	}
	return true, 0, true
}

// recall takes back the attempts for a shard whose leader is elsewhere by now, so that they
// need not wait for a node that may never answer.
func (n *conn) recall(shard shardmap.ShardID) {
	n.recallIf(errLeaderMoved, func(c *call) bool {
		sentToLeader := c.try.leader != nil && c.try.leader.conn == n // also a read that no replica has served
		return c.try.shard == shard && (c.replicas == replicaLeader || sentToLeader)
	})
}

// recallIf takes back the chosen attempts, except for sent writes that must not be repeated. chosen runs
// under the connection's lock.
func (n *conn) recallIf(cause error, chosen func(*call) bool) {
	n.mu.Lock()
	var out endedCalls
	for _, l := range n.queue.byShard {
		for c := l.calls.head; c != nil; {
			next := c.try.next
			if chosen(c) {
				n.queue.remove(c)
				out.add(c, eventRerouted, nil)
			}
			c = next
		}
	}
	for _, c := range n.pending {
		if !(c.identity == identityNone && c.hasEffect()) && chosen(c) {
			n.removePendingLocked(c)
			out.add(c, eventUnanswered, cause)
		}
	}
	n.wakeWriterLocked()
	n.mu.Unlock()
	out.deliver()
}

// endedCalls collects calls under a connection's lock, for delivery outside of it.
type endedCalls []*call

func (e *endedCalls) add(c *call, ev event, cause error) {
	c.try.stage, c.try.event, c.try.cause = stageNone, ev, cause
	*e = append(*e, c)
}

// deliver never blocks: a driver's channel has room for all its calls.
func (e endedCalls) deliver() {
	for _, c := range e {
		c.try.owner.done <- c
	}
}
