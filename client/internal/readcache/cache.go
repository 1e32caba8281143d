// Package readcache keeps what a client has read, and decides which reads may be served
// from it.
//
// It keeps States: "in the state of the shard at version V the key was so". States of one
// key are ordered by V, since the shard at a higher version has everything that it had at a
// lower one. From that follow the rules.
//
//   - C1: a State replaces one of a lower or equal V, never of a higher. A slow old answer
//     cannot push out what is newer.
//   - C2: an acknowledged write of this client removes, or replaces, what is below its
//     version, and keeps reads that are under way from bringing it back.
//   - C3: a State is as fresh as the moment at which its request was sent, less the answer's
//     age. Of two States the newer one is also as fresh as the other.
//   - C4: no State is served for longer than a maximum age, unless it is leased.
//   - C5: a refusal that contradicts a State removes it, and reads that are under way do not bring it back.
//
// A read level is then a comparison: Session of V with the token, BoundedStale of the age
// with its bound. Neither depends on hearing of other clients' writes. Linearizable does: it is
// served only under a [Lease], which belongs to one State and is never passed on to another.
//
// A hit takes no lock. Everything else locks the stripe of its key.
//
// The cache sends no requests. A read that Peek cannot answer goes through Begin, and ends with
// Read.End if it had to ask a node.
package readcache

import (
	"bytes"
	"hash/maphash"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// stripeBytes is what one stripe of the cache should hold at least: several of
	// the largest values.
	stripeBytes = 4 << 20
	maxStripes  = 16
	// entryOverhead is what an entry takes beside its key and value, in bytes.
	entryOverhead = 256
)

// NeverFresh is the Fresh of a State whose age nobody knows.
const NeverFresh = time.Duration(math.MinInt64)

// Cache is safe for concurrent use.
type Cache struct {
	index     sync.Map // of key to *entry; changed under the lock of the key's stripe
	stripes   []stripe
	seed      maphash.Seed
	shardTime func() uint64
	boot      func() time.Duration
	stats     Stats
}

// Stats are running totals, and what is held now.
type Stats struct {
	Hits      Counter       // reads served at a weaker level
	LeaseHits Counter       // linearizable reads served
	Validated atomic.Uint64 // linearizable reads for which nothing had changed
	Misses    atomic.Uint64 // reads that got their answer from a node
	Refused   atomic.Uint64 // misses for which there was a State too old for the level
	Evicted   atomic.Uint64 // entries that made room for others

	Bytes, Entries atomic.Int64
}

// State is what a key was in the state of its shard at one version. It is immutable, its
// value too.
type State struct {
	Found     bool
	Ephemeral bool
	Value     []byte
	Version   uint64 // of the value
	Expires   uint64 // deadline in shard time, µs; 0 for none

	ShardVersion uint64        // the V of the rules
	Fresh        time.Duration // by the boot clock: every write acknowledged by then is included
	Fetched      time.Duration // by the boot clock: when a node was asked, which may have lagged
	Arc          shardmap.Arc  // of the shard
	Node         string        // that answered
	Lease        *Lease        // nil for none

	decoded []decoded // newest first; see Keep
}

// Query is what a read asks for.
type Query struct {
	Level      kvv1.ReadLevel
	MinVersion uint64        // the version that the answer must reflect
	MaxAge     time.Duration // counts from Fresh for BoundedStale, and otherwise from Fetched
	Replicas   uint8         // the client's choice of replicas: 0 is the leader
	// ExpectsLease says that a linearizable read is likely to get a lease, under which the reads that
	// wait for it can be served.
	ExpectsLease bool
}

// stripe is a part of the cache with a lock, a bound and an eviction order of its own.
type stripe struct {
	mu          sync.Mutex
	limit       int
	entries     int
	small, main queue
	ghosts      ghosts
	pending     map[string]*pendingReads
}

// pendingReads are the reads of one key that are asking a node.
type pendingReads struct {
	count       int
	minVersion  uint64 // States below it are not taken in (C2)
	revocations int    // since the first of them began
	refutations int    // likewise
	shared      []*sharedRead
}

// sharedRead is a read that others wait for, which ask the same of the same replicas. A
// read that asks for less may be served where this one is not.
type sharedRead struct {
	level    kvv1.ReadLevel
	replicas uint8
	done     chan struct{} // closed at its end
}

// New returns a cache of size bytes. shardTime estimates the time of the shards, in µs.
// boot reads a clock that goes on while the machine is suspended (rule R4). It may be late, but not early.
func New(size int64, shardTime func() uint64, boot func() time.Duration) *Cache {
	c := &Cache{seed: maphash.MakeSeed(), shardTime: shardTime, boot: boot}
	c.stripes = make([]stripe, min(max(1, size/stripeBytes), maxStripes))
	for i := range c.stripes {
		s := &c.stripes[i]
		s.limit = int(size / int64(len(c.stripes)))
		s.pending = make(map[string]*pendingReads)
	}
	return c
}

// Stats are the cache's own, which go on.
func (c *Cache) Stats() *Stats { return &c.stats }

func (c *Cache) stripe(key string) *stripe {
	return &c.stripes[maphash.String(c.seed, key)%uint64(len(c.stripes))]
}

func (c *Cache) lookup(key string) *entry {
	found, _ := c.index.Load(key)
	e, _ := found.(*entry)
	return e
}

// Read is one read of a key.
type Read struct {
	// Hit says that State is the answer. Otherwise a node has to be asked, and State is what
	// was known before: a node need not repeat a value of that version.
	Hit   bool
	State State

	cache       *Cache // nil when there is nothing to end
	key         string
	own         *sharedRead // that others may wait for
	validate    bool        // State may be served if nothing has changed
	revocations int         // of the key, when the read began
	refutations int         // likewise
}

// Begin begins a read. If it is no Hit, its caller asks a node, and ends it once.
//
// If share is set and a read is under way that asks the same, Begin returns a channel that
// is closed at its end. The caller may wait for that, and then begins again without share.
func (c *Cache) Begin(key string, q Query, share bool) (r Read, wait <-chan struct{}) {
	e := c.lookup(key)
	if e != nil {
		countUpTo(&e.uses, maxUses)
		r.State = *e.state.Load()
	}
	if e != nil && c.serves(&r.State, &q) {
		c.stats.Hits.Increment()
		r.Hit = true
		return r, nil
	}
	r.validate = e != nil && q.Level == kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE
	// A linearizable read must not take the answer to a request that was sent before it
	// came. So it waits only while there is no State whose version it can ask about, or for a lease.
	if wait = r.register(c, key, q, share && (!r.validate || q.ExpectsLease && c.canBeLeased(&r.State))); wait != nil {
		return Read{}, wait
	}
	if !r.validate { // otherwise the answer tells
		c.stats.Misses.Add(1)
		if e != nil {
			c.stats.Refused.Add(1)
		}
	}
	return r, nil
}

// register makes the read one that End ends, unless it is to wait for another one.
func (r *Read) register(c *Cache, key string, q Query, share bool) (wait <-chan struct{}) {
	s := c.stripe(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.pending[key]
	if p == nil {
		p = &pendingReads{}
		s.pending[key] = p
	}
	if share {
		for _, other := range p.shared {
			if other.level == q.Level && other.replicas == q.Replicas {
				return other.done
			}
		}
		r.own = &sharedRead{q.Level, q.Replicas, make(chan struct{})}
		p.shared = append(p.shared, r.own)
	}
	p.count++
	r.cache, r.key, r.revocations, r.refutations = c, key, p.revocations, p.refutations
	return nil
}

// serves reports whether a State may answer a query without asking a node. A value whose
// deadline has come is not served: its shard may have removed it.
func (c *Cache) serves(s *State, q *Query) bool {
	if q.Level == kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE || s.Expires != 0 && c.shardTime() >= s.Expires {
		return false
	}
	if s.ShardVersion < q.MinVersion {
		return false
	}
	if q.Level == kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE {
		return s.Fresh != NeverFresh && c.boot()-s.Fresh <= q.MaxAge
	}
	return c.boot()-s.Fetched <= q.MaxAge || c.isLeased(s)
}

// End takes in what a node has answered; nil for no answer. It does nothing after a Hit.
func (r *Read) End(answer *State) {
	if r.cache == nil {
		return
	}
	s := r.cache.stripe(r.key)
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.pending[r.key]
	if answer != nil {
		if r.validate {
			r.countValidated(answer)
		}
		state := *answer
		if p.revocations != r.revocations { // a revocation may have overtaken the grant (CL7)
			state.Lease = nil
		}
		refuted := p.refutations != r.refutations && state.Lease == nil
		if !refuted && state.ShardVersion >= p.minVersion && (state.ShardVersion > 0 || state.Lease != nil) {
			r.cache.put(s, r.key, state)
		}
	}
	if r.own != nil {
		close(r.own.done)
		p.shared = slices.DeleteFunc(p.shared, func(other *sharedRead) bool { return other == r.own })
	}
	if p.count--; p.count == 0 {
		delete(s.pending, r.key)
	}
}

func (r *Read) countValidated(answer *State) {
	if answer.Found == r.State.Found && (!answer.Found || answer.Version == r.State.Version) {
		r.cache.stats.Validated.Add(1)
	} else {
		r.cache.stats.Misses.Add(1)
	}
}

// put is rules C1 and C3. REQUIRES: s.mu is held.
func (c *Cache) put(s *stripe, key string, state State) {
	e := c.lookup(key)
	if e != nil {
		old := *e.state.Load()
		fresh := max(old.Fresh, state.Fresh)
		if state.ShardVersion < old.ShardVersion {
			state = old
		}
		state.Fresh = fresh
		if state.hasValueOf(&old) {
			state.decoded = old.decoded
		}
	}
	switch cost := state.cost(key); {
	case cost > s.limit && e != nil:
		c.stats.Evicted.Add(1)
		c.remove(s, e)
	case cost > s.limit:
	case e == nil:
		e = &entry{key: key, cost: cost}
		e.state.Store(&state)
		c.insert(s, e)
	default:
		c.replace(e, &state)
	}
	c.makeRoom(s)
}

// replace gives an entry another State. The caller holds the lock of its stripe, and then makes room.
func (c *Cache) replace(e *entry, state *State) {
	cost := state.cost(e.key)
	e.state.Store(state)
	e.queue.bytes += cost - e.cost
	c.stats.Bytes.Add(int64(cost - e.cost))
	e.cost = cost
}

// Wrote is rule C2: this client's write of the key has the version. now is what the key is
// in the state at that version, nil when the client does not know; its value is copied.
func (c *Cache) Wrote(key string, version uint64, now *State) {
	s := c.stripe(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.pending[key]; p != nil {
		p.minVersion = max(p.minVersion, version)
	}
	e := c.lookup(key)
	switch {
	case e == nil || e.state.Load().ShardVersion >= version:
	case now == nil:
		c.remove(s, e)
	default:
		state := *now
		state.Value = bytes.Clone(state.Value)
		c.put(s, key, state)
	}
}

// Refute is rule C5. A leased State stays, because it cannot be wrong.
func (c *Cache) Refute(key string) {
	s := c.stripe(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.pending[key]; p != nil {
		p.refutations++
	}
	if e := c.lookup(key); e != nil && !c.isLeased(e.state.Load()) {
		c.remove(s, e)
	}
}

// Drop forgets a key.
func (c *Cache) Drop(key string) {
	s := c.stripe(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := c.lookup(key); e != nil {
		c.remove(s, e)
	}
}
