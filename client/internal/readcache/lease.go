package readcache

import (
	"math"
	"sync/atomic"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
)

// MaxCountedHits is the most hits that Revoke reports.
const MaxCountedHits = 4

// Lease is a shard leader's promise to revoke the keys under it before they are written. One owner
// calls its methods, while any goroutine may read entries that refer to it.
type Lease struct {
	until atomic.Int64 // on the boot clock
	used  atomic.Bool
}

const ended = math.MinInt64

// NewLease returns a lease that is valid before a time of the boot clock.
func NewLease(until time.Duration) *Lease {
	l := new(Lease)
	l.until.Store(int64(until))
	return l
}

// Until returns the end of the lease's validity.
func (l *Lease) Until() time.Duration { return time.Duration(l.until.Load()) }

// Extend makes the lease valid before a later time, unless it has ended.
func (l *Lease) Extend(until time.Duration) {
	if !l.Ended() && until > l.Until() {
		l.until.Store(int64(until))
	}
}

// End invalidates the lease permanently.
func (l *Lease) End() { l.until.Store(ended) }

// Ended reports whether End was called.
func (l *Lease) Ended() bool { return l.until.Load() == ended }

// TakeUsed reports whether the lease has served a read since the last call.
func (l *Lease) TakeUsed() bool { return l.used.Swap(false) }

func (c *Cache) isLeased(s *State) bool { return s.Lease != nil && c.boot() < s.Lease.Until() }

func (c *Cache) canBeLeased(s *State) bool {
	return s.Expires == 0 || s.Expires > c.shardTime()+uint64(wire.LeaseExpiryMargin.Microseconds())
}

// Leased returns the state of a key if a lease guarantees that it is current, and counts a hit.
func (c *Cache) Leased(key string) *State {
	h, ok := c.Peek(key, &Query{Level: kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE})
	if !ok {
		return nil
	}
	c.Count(h)
	return h.State
}

// IsLeasedAt reports whether a lease still covers the state that a key had at a shard version. It counts no hit.
func (c *Cache) IsLeasedAt(key string, shardVersion uint64) bool {
	e := c.lookup(key)
	if e == nil {
		return false
	}
	state := e.state.Load()
	return state.ShardVersion == shardVersion && c.isLeased(state)
}

// Revoke ends the lease on a key, also for the reads that are under way (CL7). The value stays, so the
// next read can ask whether it has changed. It returns how many hits the lease has served.
func (c *Cache) Revoke(key string) (hits int) {
	s := c.stripe(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.pending[key]; p != nil {
		p.revocations++
	}
	e := c.lookup(key)
	if e == nil {
		return 0
	}
	if state := *e.state.Load(); state.Lease != nil {
		state.Lease = nil
		e.state.Store(&state)
	}
	return int(e.leaseHits.Swap(0))
}
