package lease

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// Hold is how long a server honors a lease after extending it. The difference from the client's
	// duration allows for clocks that run at different rates.
	Hold = wire.LeaseDuration * 6 / 5
	// AckTimeout is how long a holder may take to acknowledge a revocation. After that its leases are
	// not extended, so no write waits longer than AckTimeout plus Hold.
	AckTimeout = 250 * time.Millisecond
	// Penalty is how long a holder that has missed AckTimeout gets no leases.
	Penalty = 10 * time.Second
)

// Options configure a Table.
type Options struct {
	Shard shardmap.ShardID
	// Now reads the node's monotonic clock.
	Now func() time.Duration
	// ShardTime returns the time by which keys expire, in microseconds. It must not block.
	ShardTime func() uint64
	// ProposePrefixes submits an OpLeasePrefixes to the shard without waiting for it. Admit fills in
	// its contents. If the operation is lost, it is asked for again.
	ProposePrefixes func()
}

// Table holds the leases of one leadership of one shard. It is safe for concurrent use.
type Table struct {
	opts     Options
	graceEnd time.Duration // until when leases of earlier leaderships may be valid
	active   atomic.Bool   // guarded is not empty; otherwise writes skip the lock
	closed   chan struct{}

	mu       sync.Mutex
	opened   bool
	leases   map[*Holder]*lease
	keys     map[string]*key
	quiet    map[*key]struct{} // keys that are reserved for a blocked write
	expiring expiryQueue
	prefixes
	inFlight
}

// lease is one holder's lease on one shard. The table's lock guards its mutable fields.
type lease struct {
	id     uint64
	table  *Table
	holder *Holder

	created, expires, renewed time.Duration

	prefixes    []string // under which it has had callbacks
	callbacks   map[*key]*callback
	revocations []revocation // not acknowledged yet, oldest first
	sequence    uint64       // of the last revocation
	ending      bool         // the whole lease is revoked
	slowestAck  time.Duration
}

// key is a key that has callbacks or is reserved for a blocked write.
type key struct {
	name       string
	callbacks  []*callback
	revoked    int           // how many of the callbacks
	cleared    chan struct{} // closed when revoked drops to zero
	quietUntil time.Duration // no callbacks are added before this, unless a write is admitted
	expires    uint64        // in shard time; 0 unless it is in the table's expiryQueue
	position   int           // in that queue
}

// callback is the promise to tell one holder before one key is written.
type callback struct {
	lease                     *lease
	key                       *key
	index                     int // in key.callbacks
	granted, revoked, removed bool
}

// NewTable returns the table of a leadership that has just begun. It grants nothing until Open.
func NewTable(o Options) *Table {
	return &Table{opts: o, graceEnd: o.Now() + Hold, closed: make(chan struct{})}
}

// Open starts the table when the leader has applied all earlier entries. stored are the shard's
// prefixes at that point. It must be called before Admit.
func (t *Table) Open(stored []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.opened, t.inherited = true, stored
	t.settlePrefixes(stored)
}

// Close ends the table with its leadership. Holders are not told: their leases stay valid until they
// expire, and the next leader waits for that.
func (t *Table) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.Closed() {
		return
	}
	close(t.closed)
	for _, l := range t.leases {
		t.drop(l)
	}
}

// Closed reports whether the leadership has ended.
func (t *Table) Closed() bool {
	select {
	case <-t.closed:
		return true
	default:
		return false
	}
}

// Active reports whether the shard has leased prefixes, so that writes may be blocked.
func (t *Table) Active() bool { return t != nil && t.active.Load() }

// Shard returns the shard that the table belongs to.
func (t *Table) Shard() shardmap.ShardID { return t.opts.Shard }

// Tick frees expired leases and unused prefixes. Safety does not depend on how often it is called.
func (t *Table) Tick() {
	if !t.active.Load() {
		return
	}
	t.mu.Lock()
	now := t.opts.Now()
	t.revokeExpiring(now)
	for _, l := range t.leases {
		if t.live(l, now) {
			l.checkOverdue(now)
			for _, p := range l.prefixes {
				t.lastUsed[p] = now
			}
		}
	}
	for k := range t.quiet {
		if k.revoked == 0 && now >= k.quietUntil {
			t.unreserve(k)
		}
	}
	propose := t.prefixChangeDue(now)
	t.mu.Unlock()
	if propose {
		t.opts.ProposePrefixes()
	}
}

// live reports whether a lease is in the table, and drops it if it has expired.
func (t *Table) live(l *lease, now time.Duration) bool {
	if l == nil || t.leases[l.holder] != l {
		return false
	}
	if now < l.expires {
		return true
	}
	l.resolved(now, true)
	t.drop(l)
	return false
}

// drop removes a lease with all its callbacks.
func (t *Table) drop(l *lease) {
	for _, c := range l.callbacks {
		t.remove(c)
	}
	delete(t.leases, l.holder)
	l.holder.forget(l)
}

// remove ends a callback, and wakes the writes for which it was the last obstacle.
func (t *Table) remove(c *callback) {
	if c.removed {
		return
	}
	c.removed = true
	k, last := c.key, len(c.key.callbacks)-1
	k.callbacks[c.index] = k.callbacks[last]
	k.callbacks[c.index].index = c.index
	k.callbacks[last] = nil
	k.callbacks = k.callbacks[:last]
	if last == 0 {
		t.expiring.remove(k)
	}
	delete(c.lease.callbacks, k)
	c.lease.holder.refund(k.name)
	if c.revoked {
		if k.revoked--; k.revoked == 0 {
			close(k.cleared)
			t.reserve(k, t.opts.Now())
		}
	}
	t.prune(k)
}

// prune forgets a key that nothing refers to.
func (t *Table) prune(k *key) {
	if _, reserved := t.quiet[k]; !reserved && len(k.callbacks) == 0 {
		delete(t.keys, k.name)
	}
}
