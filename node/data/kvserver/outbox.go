package kvserver

import (
	"sync"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/shardmap"
)

// firstReadEstimate is how many bytes a read is thought to bring before a stream
// has seen any.
const firstReadEstimate = 4 << 10

// outbox holds what waits to be sent on one stream, and the account of what is
// in flight on it.
//
// An operation is in flight from admit (see shardQuota) until release, that is until
// its answer was handed to gRPC. Every queued answer belongs to one operation in flight,
// so the queue is never longer than MaxInFlightOps and deliver, which runs in the
// groups' apply loops, never has to wait for room (K3).
//
// Its bytes are another matter: what a read brings is not known when it is
// admitted. It is charged with an estimate that follows what earlier reads of
// the stream brought, which lets back-pressure work; and an answer that would
// raise the queued bytes above MaxInFlightBytes loses its value and says
// OVERLOADED. A read changed nothing, so that is both true and safe to repeat. A
// write that was applied loses what it brings back, and says so instead. The same
// happens at the bound of all clients' memory (see package clientmem).
type outbox struct {
	server           *Server // for refusals
	usage            *userlimit.User
	memory           *clientmem.Pool // the user's share
	maxOps, maxBytes int
	wake             chan struct{} // capacity 1: there is something to send
	room             chan struct{} // capacity 1: admit may look again

	mu struct {
		sync.Mutex
		ops        int // in flight
		unanswered int // of those, the ones that groups have not answered
		bytes      int // charged for those
		quotas     map[shardmap.ShardID]*shardQuota
		waitLimit       // for room in the whole stream
		queued     int  // bytes of answers not yet handed to gRPC
		estimate   int  // bytes the next read will bring
		waiting    bool // admit waits for room
		answers    []*kvv1.Answer
		redirects  []redirect
		notices    notices
		open       bool // hello was answered: sending may begin
		ending     bool // the stream ends once nothing is in flight
		closed     bool // answers are dropped
	}
}

// notices are what the server sends besides answers, only the newest of each kind.
type notices struct {
	hello       *kvv1.ServerHello
	epoch       uint64 // of the newest map that was sent or is about to be
	shardMap    *kvv1.ShardMap
	layoutEpoch uint64
	leaders     map[shardmap.ShardID]shardmap.LeaderHint
	goAway      bool
	health      *kvv1.NodeHealth
	sizeLimits  *kvv1.SizeLimits
	leases      []*kvv1.LeaseNotice // all of them, in order; the holder's callbacks bound them
}

func (u *notices) empty() bool {
	return u.hello == nil && u.sizeLimits == nil && u.health == nil &&
		u.shardMap == nil && u.layoutEpoch == 0 && len(u.leaders) == 0 && !u.goAway && len(u.leases) == 0
}

// delivery is the answers of one batch.
type delivery struct {
	answers   []kvv1.Answer
	redirects []redirect  // those of the answers that say where to go instead
	quota     *shardQuota // of the shard that answered; nil for refusals
	charge    int         // what admit took for these operations
	reads     bool
	expensive bool // the answers are empty; see ServeCheapBatch
}

func (b *outbox) init(s *Server, usage *userlimit.User) {
	b.usage, b.memory = usage, usage.Memory(s.memory)
	b.server, b.maxOps, b.maxBytes = s, s.limits.MaxInFlightOps, s.limits.MaxInFlightBytes
	b.mu.quotas = make(map[shardmap.ShardID]*shardQuota)
	b.wake = make(chan struct{}, 1)
	b.room = make(chan struct{}, 1)
	b.mu.estimate = firstReadEstimate
}

// readEstimate is what a read is to be charged with beside its key.
func (b *outbox) readEstimate() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.estimate
}

// inFlight is the account of what is in flight.
func (b *outbox) inFlight() (ops, requestBytes, answerBytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.ops, b.mu.bytes, b.mu.queued
}

// deliver queues the answers of one batch. It never blocks, and reports how many values
// it had to drop.
func (b *outbox) deliver(d delivery) (dropped int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.releaseRequestsLocked(&d)
	if b.mu.closed {
		return 0
	}
	b.memory.Adjust(opOverhead * len(d.answers))
	largest, returned := 0, 0
	for i := range d.answers {
		a := &d.answers[i]
		largest = max(largest, len(a.Value))
		if n := valueBytes(a); n > 0 && (b.mu.queued > 0 && b.mu.queued+answerBytes(a) > b.maxBytes || !b.memory.Hold(n, 0)) {
			b.dropValue(a, d.reads)
			dropped++
		}
		returned += returnedBytes(a)
		b.mu.queued += answerBytes(a)
		b.mu.answers = append(b.mu.answers, a)
	}
	b.usage.Charge(userlimit.Cost{Bytes: returned})
	b.mu.redirects = append(b.mu.redirects, d.redirects...)
	if d.reads {
		b.mu.estimate = max(largest, b.mu.estimate-b.mu.estimate/8)
	}
	wake.Up(b.wake)
	b.giveRoomLocked()
	return dropped
}

// dropValue takes the values out of an answer for which there is no room.
func (b *outbox) dropValue(a *kvv1.Answer, read bool) {
	if a.Previous != nil || len(a.Leaves) > 0 { // of a write: it was applied
		a.Previous, a.Leaves, a.DetailDropped = nil, nil, true
		return
	}
	if !read { // a command on a collection was applied
		a.Value, a.DetailDropped = nil, true
		return
	}
	a.Error, a.Found, a.Value, a.Version = b.server.valueDropped, false, nil, 0
	if b.memory.ShareFull() {
		a.Error = b.server.failure(0, b.memory.Refusal())
	}
	a.LeaseResult, a.LeaseShard, a.LeaseId = kvv1.LeaseResult_LEASE_RESULT_UNSPECIFIED, 0, 0
}

// answerBytes is what an answer is charged with until it is sent.
func answerBytes(a *kvv1.Answer) int { return opOverhead + valueBytes(a) }

// valueBytes is what an answer brings beside verdict and versions.
func valueBytes(a *kvv1.Answer) int {
	n := len(a.Value) + len(a.Previous.GetValue())
	for _, l := range a.Leaves {
		n += leafOverhead + len(l.Value) + len(l.Previous.GetValue())
	}
	return n
}

// release gives back the room of answers that were handed to gRPC.
func (b *outbox) release(ops, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.closed {
		return // close has taken all of it off
	}
	b.memory.Adjust(-bytes)
	b.mu.ops -= ops
	b.mu.queued -= bytes
	if 2*b.mu.ops <= b.mu.slowOps {
		b.mu.waitLimit = waitLimit{}
	}
	b.giveRoomLocked()
}

func (b *outbox) giveRoomLocked() {
	if b.mu.waiting {
		b.mu.waiting = false
		wake.Up(b.room)
	}
}

// sendHello lets sending begin: what was pushed meanwhile goes out with the hello.
func (b *outbox) sendHello(hello *kvv1.ServerHello) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.open = true
	b.mu.notices.hello = hello
	wake.Up(b.wake)
}

// pushMap sends a map, unless the stream has had that one or a newer one.
func (b *outbox) pushMap(shardMap *kvv1.ShardMap) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if epoch := shardMap.GetEpoch(); epoch > b.mu.notices.epoch {
		b.mu.notices.epoch, b.mu.notices.shardMap = epoch, shardMap
		wake.Up(b.wake)
	}
}

func (b *outbox) pushSizeLimits(limits *kvv1.SizeLimits) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.notices.sizeLimits = limits
	wake.Up(b.wake)
}

func (b *outbox) pushLayout(epoch uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.notices.layoutEpoch = epoch
	wake.Up(b.wake)
}

// pushLeader ignores a hint that names no node.
func (b *outbox) pushLeader(h shardmap.LeaderHint) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !leadersearch.Newer(h, b.mu.notices.leaders[h.Shard]) {
		return
	}
	if b.mu.notices.leaders == nil {
		b.mu.notices.leaders = make(map[shardmap.ShardID]shardmap.LeaderHint)
	}
	b.mu.notices.leaders[h.Shard] = h
	wake.Up(b.wake)
}

// pushLease is the stream's lease.Sink.
func (b *outbox) pushLease(notice *kvv1.LeaseNotice) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.mu.closed {
		b.mu.notices.leases = append(b.mu.notices.leases, notice)
		wake.Up(b.wake)
	}
}

func (b *outbox) goAway() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.notices.goAway = true
	wake.Up(b.wake)
}

// finish lets the writer end the stream once nothing is in flight.
func (b *outbox) finish() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.ending = true
	wake.Up(b.wake)
}

// close drops what waits and what will still come.
func (b *outbox) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.mu.closed {
		b.memory.Adjust(-b.mu.queued)
		b.mu.queued = 0
	}
	b.mu.closed = true
	b.mu.answers, b.mu.redirects = nil, nil
	b.mu.notices = notices{}
}

// reserve moves everything that waits into l, whose own slices are empty and are
// used for what comes next. done says that the stream may end: nothing is in
// flight, nothing waits, nothing will come.
func (b *outbox) take(l *outgoing) (done bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.mu.open {
		return b.mu.ending
	}
	l.answers, b.mu.answers = b.mu.answers, l.answers[:0]
	l.redirects, b.mu.redirects = b.mu.redirects, l.redirects[:0]
	l.notices = b.mu.notices
	b.mu.notices = notices{epoch: l.notices.epoch}
	return b.mu.ending && b.mu.ops == 0 && l.notices.empty()
}
