package ephemeral

import (
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// checkEvery is how late a silent owner may be noticed.
	checkEvery = 100 * time.Millisecond
	// pauseLimit is the longest time without a check that does not count as a pause of the process.
	// An owner that renews three times per TTL survives a shorter one.
	pauseLimit = state.MinEphemeralTTL / 2
	// maxStep is the most time between two checks that counts against owners. A node that is too starved
	// to check on time is late with their keep-alives too. Dead owners' keys still expire, only later.
	maxStep = 2 * checkEvery
)

// Registry knows the owners that have ephemeral keys on this node. It is safe for concurrent use.
type Registry struct {
	clock func() time.Duration
	wake  chan struct{} // capacity 1: a table needs a check

	mu      sync.Mutex
	owners  map[state.KeyOwner]*owner
	led     map[*Table]struct{}
	watched map[*Table]struct{} // those of led that have keys
	slots   []shardmap.Arc      // of led; nil after a change
	running time.Duration       // when the process was last seen running
	starved time.Duration       // how far the timers have fallen behind the clock
	checked time.Duration       // the time of the timers at the last check
	stopped bool
	refuses func() bool // see HoldWhile
	expired uint64      // keys that this node's evictions have removed
}

// owner exists as long as it has keys in some table.
type owner struct {
	heard    time.Duration
	holdings map[*Table]*holding
}

// NewRegistry returns an empty registry. The clock must keep running while the machine is suspended.
func NewRegistry(clock func() time.Duration) *Registry {
	return &Registry{
		clock: clock, wake: make(chan struct{}, 1),
		owners: make(map[state.KeyOwner]*owner), led: make(map[*Table]struct{}), watched: make(map[*Table]struct{}),
	}
}

// Summary describes an owner's keys in the shards that this node leads.
type Summary struct {
	Slots  []shardmap.Arc // of those shards, in ascending order; shared and read-only
	Keys   int
	Digest uint64 // the sum of their [wire.KeyDigest]
}

// KeepAlive restarts the timers of an owner's keys. Its cost does not depend on their number.
func (r *Registry) KeepAlive(id state.KeyOwner) Summary {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := Summary{Slots: r.ledSlots()}
	o := r.owners[id]
	if o == nil {
		return s
	}
	o.heard = r.now()
	for t, h := range o.holdings {
		if t.term != 0 {
			s.Keys, s.Digest = s.Keys+len(h.keys), s.Digest+h.digest
		}
	}
	return s
}

func (r *Registry) ledSlots() []shardmap.Arc {
	if r.slots == nil {
		r.slots = make([]shardmap.Arc, 0, len(r.led))
		for t := range r.led {
			r.slots = append(r.slots, t.arc)
		}
		slices.SortFunc(r.slots, func(a, b shardmap.Arc) int { return int(a.From) - int(b.From) })
	}
	return r.slots
}

// keyOverhead is what a listed key counts beside its length.
const keyOverhead = 32

// Keys returns an owner's keys in all replicas, in no order, until they have about maxBytes.
func (r *Registry) Keys(id state.KeyOwner, maxBytes int) (keys [][]byte, more bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	o := r.owners[id]
	if o == nil {
		return nil, false
	}
	for _, h := range o.holdings {
		for key := range h.keys {
			if maxBytes <= 0 {
				return keys, true
			}
			keys, maxBytes = append(keys, []byte(key)), maxBytes-keyOverhead-len(key)
		}
	}
	return keys, false
}

// Stats describes the ephemeral keys of a node.
type Stats struct {
	Keys    int    // in the shards that it leads
	Expired uint64 // keys that it has evicted since it started
}

// Stats returns the current numbers.
func (r *Registry) Stats() Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := Stats{Expired: r.expired}
	for t := range r.watched {
		s.Keys += t.keys
	}
	return s
}

// Suspend ends all evictions. A node calls it before it turns its clients away, because their silence
// means nothing from then on.
func (r *Registry) Suspend() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
}

// HoldWhile keeps the timers from running whenever the node refuses all keep-alives, as it does without
// its lease or after a demotion. refuses is called with the registry's mutex, and must not block.
func (r *Registry) HoldWhile(refuses func() bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refuses = refuses
}

// Run evicts keys until stop is closed. It sleeps while this node leads no ephemeral key.
func (r *Registry) Run(stop <-chan struct{}) {
	timer := time.NewTimer(checkEvery)
	defer timer.Stop()
	for {
		select {
		case <-stop:
			return
		case <-r.wake:
		case <-timer.C:
		}
		if r.check() {
			timer.Reset(checkEvery)
		}
	}
}

// check begins the evictions that are due, and reports whether any table is watched.
func (r *Registry) check() bool {
	r.mu.Lock()
	now, watching := r.now(), len(r.watched) > 0
	r.checked = now
	held := watching && r.refuses != nil && r.refuses()
	var begun []*eviction
	for t := range r.watched {
		if held { // EK3
			t.restartTimers(now)
		}
		if !t.evicting && t.anyDue(now) && !r.stopped {
			t.evicting = true
			begun = append(begun, &eviction{table: t, due: now})
		}
	}
	r.mu.Unlock()
	for _, e := range begun {
		e.confirm()
	}
	return watching
}

// now returns the time of the timers, which stands still while a check is overdue. It restarts them if
// the process has been paused (EK3). The keep-alives of that time are still waiting in its sockets.
func (r *Registry) now() time.Duration {
	reading := r.clock()
	if len(r.watched) == 0 { // no check is due
		r.checked = reading - r.starved
	}
	now := min(reading-r.starved, r.checked+maxStep)
	r.starved = reading - now
	if reading-r.running > pauseLimit {
		r.checked = now
		for t := range r.watched {
			t.restartTimers(now)
		}
	}
	r.running = reading
	return now
}
