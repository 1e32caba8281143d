package readcache

import (
	"sync/atomic"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// Hit is a State that answers a query.
type Hit struct {
	*State
	Leased bool // the query was linearizable
	entry  *entry
}

// Peek returns the State of a key if it answers a query. It takes no lock and copies nothing. A caller
// that uses the result passes it to Count.
func (c *Cache) Peek(key string, q *Query) (h Hit, ok bool) {
	e := c.lookup(key)
	if e == nil {
		return Hit{}, false
	}
	// The read takes effect when the state is loaded, or at the entry's eviction if that came first.
	// The clock is read afterwards, so a pause in between can only turn a hit into a miss.
	h = Hit{State: e.state.Load(), Leased: q.Level == kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE, entry: e}
	if h.Leased {
		return h, c.isLeased(h.State)
	}
	return h, c.serves(h.State, q)
}

// Count records that a hit was served, which keeps its entry and its lease in use.
func (c *Cache) Count(h Hit) {
	countUpTo(&h.entry.uses, maxUses)
	if !h.Leased {
		c.stats.Hits.Increment()
		return
	}
	if !h.Lease.used.Load() {
		h.Lease.used.Store(true)
	}
	countUpTo(&h.entry.leaseHits, MaxCountedHits)
	c.stats.LeaseHits.Increment()
}

// Owner is somebody who keeps decoded values in a cache. No owner sees those of another.
type Owner uint64

var lastOwner atomic.Uint64

// NewOwner returns an owner that differs from all others.
func NewOwner() Owner { return Owner(lastOwner.Add(1)) }

// maxOwners limits the decoded values of one key, since owners that are gone leave theirs behind.
const maxOwners = 4

// decoded is what an owner has made of the value of a State.
type decoded struct {
	owner Owner
	value any
	bytes int
}

// Decoded returns what an owner has kept for this value, or nil.
func (s *State) Decoded(owner Owner) any {
	for i := range s.decoded {
		if s.decoded[i].owner == owner {
			return s.decoded[i].value
		}
	}
	return nil
}

// Keep stores what an owner has made of the value of a hit, and charges the cache so many bytes for it.
// It stays for as long as the key has that value in the cache. Keep does nothing if the value has been
// replaced or the owner has kept one. It reports false if the entry would become too large to stay.
func (c *Cache) Keep(h Hit, owner Owner, value any, bytes int) (fits bool) {
	key := h.entry.key
	s := c.stripe(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	state := *h.entry.state.Load()
	if c.lookup(key) != h.entry || !state.hasValueOf(h.State) || state.Decoded(owner) != nil {
		return true
	}
	others := state.decoded[:min(len(state.decoded), maxOwners-1)]
	state.decoded = append([]decoded{{owner, value, bytes}}, others...)
	if state.cost(key) > s.limit {
		return false
	}
	c.replace(h.entry, &state)
	c.makeRoom(s)
	return true
}

// hasValueOf reports whether two States of a key show the same write.
func (s *State) hasValueOf(other *State) bool {
	return s.Found == other.Found && s.Version == other.Version && s.Expires == other.Expires
}

// cost is the memory of an entry with this State, in bytes.
func (s *State) cost(key string) int {
	bytes := entryOverhead + len(key) + len(s.Value)
	for _, d := range s.decoded {
		bytes += d.bytes
	}
	return bytes
}
