package holds

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// MaxHold is the longest life of a hold, and the longest wait of a write.
	MaxHold = time.Second
	// Every write is compared with all holds, so their weight is limited.
	maxUserWeight = 256 * minWeight
	maxNodeWeight = 4 * maxUserWeight
	retryAfter    = 20 * time.Millisecond
	// maxJoinDelay is for how long further holds can prolong a delay of expirations.
	maxJoinDelay = 100 * time.Millisecond
)

// Table has the holds of a node, and its writes in flight. The zero value is ready for concurrent use.
type Table struct {
	active atomic.Bool
	delay  atomic.Int64

	mu      sync.Mutex
	holds   []*Hold
	resting []*Hold // readers' holds that have just ended
	weight  int
	budgets map[string]*budget // by user
	readers budget             // of all holds without an ID
	waits   waitAccounts
	stopped time.Time // since when its holds have delayed expirations without a break
	writes  *Write    // a linked list, so that entering allocates nothing
}

// Hold delays the new writes in some ranges.
type Hold struct {
	table                   *Table
	id                      uint64
	owner                   state.Owner
	ranges                  keyrange.Set
	weight                  int
	placement               string
	began                   time.Time
	delaysExpirationIn      []shardmap.Arc
	unfunded                bool // it ends when it would be charged
	drained, charged, ended chan struct{}

	// The table's mutex guards the rest.
	shares   []share // its user's comes first
	earlier  int     // writes in flight that began before it
	delaying bool
	expiry   *time.Timer
	restEnd  time.Time // of a reader's hold; it does not change once ended is closed
}

// Place starts a hold, or returns an Overloaded error that says when to try again.
func (t *Table) Place(r *Request) (*Hold, error) {
	h := &Hold{
		table: t, id: r.id, owner: state.OwnerOf(r.user), ranges: r.ranges, weight: r.weight, placement: r.Placement,
		drained: make(chan struct{}), charged: make(chan struct{}), ended: make(chan struct{}),
	}
	if r.DelaysExpiration && r.id != 0 {
		h.delaysExpirationIn = r.slots()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	b := t.budgetOf(r.user, now)
	own, wait := b.shareFor(r.Usual, now)
	h.shares = []share{own}
	if r.id == 0 {
		common, commonWait := t.readers.readerShareFor(r.Usual, now)
		h.shares = append(h.shares, common)
		wait = max(wait, commonWait)
		if wait > 0 && laneOf(r.Usual) == shortLane { // it probably needs no budget, and other ranges may have spent that
			h.unfunded, wait = true, 0
		}
	}
	if b.weight+h.weight > maxUserWeight || t.weight+h.weight > maxNodeWeight {
		wait = max(wait, retryAfter)
	}
	// Such holds share one time, or the end of one would let the keys of the next expire under it.
	stopped := t.stopped
	if !slices.ContainsFunc(t.holds, (*Hold).delaysExpiration) {
		stopped = now
	}
	if h.delaysExpiration() && now.Sub(stopped) > maxJoinDelay {
		wait = max(wait, retryAfter)
	}
	if wait > 0 {
		return nil, &kverr.Error{Kind: kverr.Overloaded, RetryAfter: wait, Message: "holds have reached their limit on this node; retry"}
	}
	for w := t.writes; w != nil; w = w.next {
		if h.covers(w.ops) {
			w.awaitedBy = append(slices.DeleteFunc(w.awaitedBy, (*Hold).hasEnded), h)
			h.earlier++
		}
	}
	if h.earlier == 0 {
		close(h.drained)
	}
	h.began, t.stopped = now, stopped
	h.expiry = time.AfterFunc(MaxHold, h.Release)
	t.holds = append(t.holds, h)
	t.weight += h.weight
	b.weight += h.weight
	t.active.Store(true)
	return h, nil
}

func (t *Table) budgetOf(user string, now time.Time) *budget {
	if t.budgets == nil {
		t.budgets = make(map[string]*budget)
	}
	if t.budgets[user] == nil {
		maps.DeleteFunc(t.budgets, func(_ string, b *budget) bool { return b.weight == 0 && b.isPaid(now) })
		t.budgets[user] = new(budget)
	}
	return t.budgets[user]
}

// Active reports whether there is any hold. It costs one atomic load.
func (t *Table) Active() bool { return t.active.Load() }

// ExpirationDelay returns for how long holds have delayed the expirations in some slots, or 0.
func (t *Table) ExpirationDelay(slots shardmap.Arc) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range t.holds {
		if slices.ContainsFunc(h.delaysExpirationIn, slots.Overlaps) {
			return time.Since(t.stopped)
		}
	}
	return 0
}

// Has reports whether the hold with an ID is in effect.
func (t *Table) Has(id uint64) bool {
	if id == 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.holds, func(h *Hold) bool { return h.id == id })
}

// Charge has a hold count against its budgets, because a write waits for it on another node.
func (t *Table) Charge(placement string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range t.holds {
		if placement != "" && h.placement == placement {
			h.charge()
			return
		}
	}
}

// charge requires the table's mutex, and a hold that has not ended.
func (h *Hold) charge() {
	if h.unfunded {
		h.end()
	}
	if h.delaying || h.unfunded {
		return
	}
	h.delaying = true
	for _, s := range h.shares {
		s.beginDelay(time.Now())
	}
	close(h.charged)
}

// Delay returns how long all writes together have waited.
func (t *Table) Delay() time.Duration { return time.Duration(t.delay.Load()) }

// Drained is closed when the writes in the hold's ranges that began before it have ended.
func (h *Hold) Drained() <-chan struct{} { return h.drained }

// Charged is closed when the hold begins to count against its budgets.
func (h *Hold) Charged() <-chan struct{} { return h.charged }

// Ended is closed when the hold has been released or has expired.
func (h *Hold) Ended() <-chan struct{} { return h.ended }

func (h *Hold) delaysExpiration() bool { return len(h.delaysExpirationIn) > 0 }

func (h *Hold) hasEnded() bool { return h.expiry == nil }

// Release ends the hold. It may be called again.
func (h *Hold) Release() {
	h.table.mu.Lock()
	defer h.table.mu.Unlock()
	if !h.hasEnded() {
		h.end()
	}
}

// end requires the table's mutex.
func (h *Hold) end() {
	t := h.table
	h.expiry.Stop()
	h.expiry = nil
	if h.delaying {
		for _, s := range h.shares {
			s.endDelay(time.Now())
		}
	}
	h.shares[0].budget.weight -= h.weight
	t.weight -= h.weight
	t.holds = slices.DeleteFunc(t.holds, func(other *Hold) bool { return other == h })
	t.active.Store(len(t.holds) > 0)
	if h.id == 0 {
		t.beginRest(h)
	}
	close(h.ended)
}

func (h *Hold) covers(ops []state.Op) bool {
	for i := range ops {
		for key, writes := range ops[i].Claims() {
			if _, found := h.ranges.Find(key); writes && found {
				return true
			}
		}
	}
	return false
}
