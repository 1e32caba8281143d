package health

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/wake"
)

// Grade says how good a choice a node is. Lower is better.
type Grade int32

// The grades.
const (
	Good     Grade = iota
	Refusing       // it has recently failed a scan, perhaps because a replica lags
	Degraded       // it says that it is slow or has no quorum
	Suspect        // it is late, so only calls that need it as their leader should wait for it
	Silent         // even those should go through another node
)

const (
	// RefusingFor is how long a failed scan counts.
	RefusingFor = 5 * time.Second
	// timedOutFor is how long an attempt that has timed out counts, unless the node is heard from.
	timedOutFor = time.Second
)

// Record is the health of one node. It is safe for concurrent use, and calls no listener under its mutex.
type Record struct {
	wake    chan struct{} // capacity 1
	resting atomic.Bool   // the next check is too far away for a new request

	heard    atomic.Int64
	dueSince atomic.Int64 // one more than the time of the first request after heard; 0 if there is none
	silence  atomic.Int32 // Good, Suspect or Silent
	dialing  atomic.Bool  // nothing has arrived on the current connection

	degraded      atomic.Bool
	owesPong      atomic.Bool // since it was suspect; a node that sends but cannot receive is heard too
	refusingUntil atomic.Int64
	timedOutUntil atomic.Int64
	readLatency   atomic.Int64

	ofNode    ResponseTimes
	ofCluster *ResponseTimes // In a large cluster, one node gets too few requests for an estimate.

	mu        sync.Mutex
	listeners map[*listener]struct{}
	waiters   int // the listeners that expect a response
	checks
}

type listener struct{ troubled func() }

// NewRecord returns the record of a node that counts as good. All records of a client share ofCluster.
func NewRecord(ofCluster *ResponseTimes) *Record {
	return &Record{ofCluster: ofCluster, wake: make(chan struct{}, 1), listeners: make(map[*listener]struct{})}
}

// Grade returns the worst grade that applies.
func (r *Record) Grade(now time.Duration) Grade {
	switch silence := Grade(r.silence.Load()); {
	case int64(now) < r.timedOutUntil.Load():
		return Silent
	case silence != Good:
		return silence
	case r.degraded.Load(), r.owesPong.Load():
		return Degraded
	case int64(now) < r.refusingUntil.Load():
		return Refusing
	}
	return Good
}

// Expect notes that a response is due.
func (r *Record) Expect(now time.Duration) {
	if r.dueSince.Load() == 0 {
		r.dueSince.CompareAndSwap(0, int64(now)+1)
	}
	if r.resting.Load() && r.resting.Swap(false) {
		wake.Up(r.wake)
	}
}

// Heard notes that something has arrived from the node.
func (r *Record) Heard(now time.Duration) {
	if r.dialing.Load() {
		r.connected(now)
	}
	r.heard.Store(int64(now))
	r.dueSince.Store(0)
	r.timedOutUntil.Store(0)
	if Grade(r.silence.Swap(int32(Good))) != Good {
		wake.Up(r.wake)
	}
}

// TimedOut notes that the node has answered no call for a whole attempt. Only this makes a node that
// connects but sends no hello count as silent.
func (r *Record) TimedOut(now time.Duration) { r.timedOutUntil.Store(int64(now + timedOutFor)) }

// Refused notes that the node has failed or refused a scan.
func (r *Record) Refused(now time.Duration) { r.refusingUntil.Store(int64(now + RefusingFor)) }

// ReadTook adds a read to the mean. Only one goroutine may call it.
func (r *Record) ReadTook(d time.Duration) {
	const weight = 8
	if mean := r.ReadLatency(); mean != 0 {
		d = mean + (d-mean)/weight
	}
	r.readLatency.Store(max(1, int64(d)))
}

// ReadLatency returns the running mean of reads, or 0 before the first.
func (r *Record) ReadLatency() time.Duration { return time.Duration(r.readLatency.Load()) }

// Await says that a response is due until stop is called. Meanwhile, troubled is called whenever the node
// turns out to be degraded, suspect or silent. It must not block, and may still be called just after stop.
func (r *Record) Await(now time.Duration, troubled func()) (stop func(answered bool)) {
	stopListening := r.listen(troubled, 1)
	r.Expect(now)
	return func(answered bool) {
		stopListening()
		if answered { // the response may have arrived before it was awaited
			r.dueSince.CompareAndSwap(int64(now)+1, 0)
		}
	}
}

// Observe is Await for a watch, which may rightly receive nothing. The node then gets fewer pings.
func (r *Record) Observe(troubled func()) (stop func()) {
	stop = r.listen(troubled, 0)
	wake.Up(r.wake)
	return stop
}

func (r *Record) listen(troubled func(), waiters int) (stop func()) {
	l := &listener{troubled}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.listeners[l] = struct{}{}
	r.waiters += waiters
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if _, listens := r.listeners[l]; listens {
			delete(r.listeners, l)
			r.waiters -= waiters
		}
	}
}

// Notify calls the listeners.
func (r *Record) Notify() {
	r.mu.Lock()
	listeners := slices.Collect(maps.Keys(r.listeners))
	r.mu.Unlock()
	for _, l := range listeners {
		l.troubled()
	}
}
