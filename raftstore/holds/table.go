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
	// Every write is compared with all holds, so there are few. One counts as at most keyrange.FewRanges.
	maxUserRanges = 256
	maxNodeRanges = 1024
	retryAfter    = 20 * time.Millisecond
)

// Table has the holds of a node, and its writes in flight. The zero value is ready for concurrent use.
type Table struct {
	active atomic.Bool
	delay  atomic.Int64

	mu      sync.Mutex
	holds   []*Hold
	ranges  int
	budgets map[string]*budget // by user
	readers budget             // of all holds without an ID
	writes  *Write             // a linked list, so that entering allocates nothing
}

// Hold delays the new writes in some ranges.
type Hold struct {
	table          *Table
	id             uint64
	owner          state.Owner
	ranges         keyrange.Set
	weight         int
	drained, ended chan struct{}

	// The table's mutex guards the rest.
	budgets  []*budget // its user's comes first
	earlier  int       // writes in flight that began before it
	delaying bool
	expiry   *time.Timer
}

// Place starts a hold, or returns an Overloaded error that says when to try again. id may be 0.
func (t *Table) Place(user string, id uint64, ranges []keyrange.Range) (*Hold, error) {
	weight := min(len(ranges), keyrange.FewRanges)
	if len(ranges) > weight { // a lookup could otherwise visit them all
		ranges = slices.Clone(ranges)
		for i := range ranges {
			ranges[i].Slots = shardmap.Arc{To: shardmap.Slots}
		}
	}
	h := &Hold{table: t, id: id, owner: state.OwnerOf(user), ranges: keyrange.NewSet(ranges), weight: weight, drained: make(chan struct{}), ended: make(chan struct{})}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	b := t.budgetOf(user, now)
	wait := b.wait(now)
	if h.budgets = []*budget{b}; id == 0 {
		h.budgets, wait = append(h.budgets, &t.readers), max(wait, t.readers.wait(now))
	}
	if b.ranges+weight > maxUserRanges || t.ranges+weight > maxNodeRanges {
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
	h.expiry = time.AfterFunc(MaxHold, h.Release)
	t.holds = append(t.holds, h)
	t.ranges += weight
	b.ranges += weight
	t.active.Store(true)
	return h, nil
}

func (t *Table) budgetOf(user string, now time.Time) *budget {
	if t.budgets == nil {
		t.budgets = make(map[string]*budget)
	}
	if t.budgets[user] == nil {
		maps.DeleteFunc(t.budgets, func(_ string, b *budget) bool { return b.ranges == 0 && b.debt(now) == 0 })
		t.budgets[user] = new(budget)
	}
	return t.budgets[user]
}

// Active reports whether there is any hold. It costs one atomic load.
func (t *Table) Active() bool { return t.active.Load() }

// Has reports whether the hold with an ID is in effect.
func (t *Table) Has(id uint64) bool {
	if id == 0 {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.holds, func(h *Hold) bool { return h.id == id })
}

// Delay returns how long all writes together have waited.
func (t *Table) Delay() time.Duration { return time.Duration(t.delay.Load()) }

// Drained is closed when the writes in the hold's ranges that began before it have ended.
func (h *Hold) Drained() <-chan struct{} { return h.drained }

// Ended is closed when the hold has been released or has expired.
func (h *Hold) Ended() <-chan struct{} { return h.ended }

func (h *Hold) hasEnded() bool { return h.expiry == nil }

// Release ends the hold. It may be called again.
func (h *Hold) Release() {
	t := h.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if h.hasEnded() {
		return
	}
	h.expiry.Stop()
	h.expiry = nil
	if h.delaying {
		for _, b := range h.budgets {
			b.endDelay(time.Now())
		}
	}
	h.budgets[0].ranges -= h.weight
	t.ranges -= h.weight
	t.holds = slices.DeleteFunc(t.holds, func(other *Hold) bool { return other == h })
	t.active.Store(len(t.holds) > 0)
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
