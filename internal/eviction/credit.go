package eviction

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/internal/wake"
)

// This file keeps writers from outrunning eviction (QU9). Each node has a credit for each evicting quota.
// Writes use it up, and it is renewed after they have been measured and the node has made room.

const (
	// creditShare is the part of a limit that the credits of all nodes add up to: a twentieth.
	creditShare = 20
	// units is the size of every credit. Counting in fractions lets a limit change while writes hold credit.
	units = 1 << 30
	// MaxWait is the longest that a write waits for credit. It then continues without any.
	MaxWait = time.Second
)

// Credits are those of one node. They are safe for concurrent use.
type Credits struct {
	current atomic.Pointer[book] // nil without evicting quotas
	low     chan struct{}
}

// book is an immutable list of the evicting quotas and their credits.
type book struct {
	table   prefixquota.Table
	nodes   uint64
	credits []*credit
}

type credit struct {
	free    *semaphore.Weighted // it serves waiters in order, so large writes do not starve
	spent   atomic.Int64        // the units of the writes that have ended
	bytes   atomic.Uint64       // their size
	waiting atomic.Int32
}

// NewCredits returns credits without quotas.
func NewCredits() *Credits { return &Credits{low: make(chan struct{}, 1)} }

// SetQuotas divides the credit of the evicting quotas among so many nodes. Calls must not overlap.
func (c *Credits) SetQuotas(all prefixquota.Table, nodes int) {
	var evicting []prefixquota.Quota
	for _, q := range all.Quotas() {
		if q.Evict {
			evicting = append(evicting, q)
		}
	}
	if len(evicting) == 0 {
		c.current.Store(nil)
		return
	}
	had := c.Spent()
	b := &book{table: prefixquota.NewTable(evicting), nodes: uint64(max(nodes, 1))}
	for _, q := range evicting {
		kept := had[q.Scope].credit
		if kept == nil {
			kept = &credit{free: semaphore.NewWeighted(units)}
		}
		b.credits = append(b.credits, kept)
	}
	c.current.Store(b)
}

// Active reports whether any quota evicts.
func (c *Credits) Active() bool { return c.current.Load() != nil }

// Low receives a value when a credit should be renewed without delay.
func (c *Credits) Low() <-chan struct{} { return c.low }

// Spending is the credit of the writes that had ended at some moment.
type Spending struct {
	Bytes  uint64
	units  int64
	credit *credit
}

// Spent returns the spending of each evicting quota. A measurement that begins later includes those writes.
func (c *Credits) Spent() map[prefixquota.Scope]Spending {
	b := c.current.Load()
	if b == nil {
		return nil
	}
	all := make(map[prefixquota.Scope]Spending)
	for i, q := range b.table.Quotas() {
		own := b.credits[i]
		all[q.Scope] = Spending{Bytes: own.bytes.Load(), units: own.spent.Load(), credit: own}
	}
	return all
}

// Renew makes the credit available again. Only the latest Spending of a quota may be renewed, and only once.
func (s Spending) Renew() {
	s.credit.spent.Add(-s.units)
	s.credit.bytes.Add(-s.Bytes)
	s.credit.free.Release(s.units)
}

// Charge is what some writes may add under the evicting quotas. Its zero value is empty.
type Charge struct {
	book  *book
	low   chan struct{}
	bytes []uint64 // by quota; nil while all are 0
	taken int      // the credit of the quotas before this index is held
}

// NewCharge returns an empty charge.
func (c *Credits) NewCharge() Charge { return Charge{book: c.current.Load(), low: c.low} }

// Add notes that a stored key may grow by so many bytes.
func (c *Charge) Add(stored []byte, bytes int) {
	if c.book == nil {
		return
	}
	table := c.book.table
	for i := table.Innermost(stored); i != prefixquota.None; i = table.Parent(i) {
		if c.bytes == nil {
			c.bytes = make([]uint64, len(c.book.credits))
		}
		c.bytes[i] += uint64(bytes)
	}
}

// Empty reports whether no evicting quota is concerned.
func (c *Charge) Empty() bool { return c.bytes == nil }

// Large reports whether the charge takes more than half of a credit.
func (c *Charge) Large() bool {
	for i := range c.bytes {
		if c.units(i) > units/2 {
			return true
		}
	}
	return false
}

// units returns the cost under one quota. A charge that exceeds the credit takes all of it.
func (c *Charge) units(i int) int64 {
	if c.bytes[i] == 0 {
		return 0
	}
	whole := float64(c.book.table.Quotas()[i].Limit) / float64(creditShare*c.book.nodes)
	return max(int64(min(float64(c.bytes[i])/whole, 1)*units), 1)
}

// TryTake reports whether it got all the credit without waiting. Otherwise, Take continues.
func (c *Charge) TryTake() bool {
	for ; c.taken < len(c.bytes); c.taken++ {
		if n := c.units(c.taken); n > 0 && !c.book.credits[c.taken].free.TryAcquire(n) {
			return false
		}
	}
	return true
}

// Take waits for the credit, for at most MaxWait and the given limit.
func (c *Charge) Take(ctx context.Context, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, min(MaxWait, limit))
	defer cancel()
	for !c.TryTake() {
		own := c.book.credits[c.taken]
		own.waiting.Add(1)
		wake.Up(c.low)
		err := own.free.Acquire(ctx, c.units(c.taken))
		own.waiting.Add(-1)
		if err != nil {
			return
		}
		c.taken++
	}
}

// Settle is called when the writes have ended, whatever their outcome. It leaves the charge empty.
func (c *Charge) Settle() {
	for i := range c.taken {
		own := c.book.credits[i]
		own.bytes.Add(c.bytes[i])
		spent := own.spent.Add(c.units(i))
		if spent >= units/2 || own.waiting.Load() > 0 {
			wake.Up(c.low)
		}
	}
	*c = Charge{}
}
