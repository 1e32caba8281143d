package gaps

import (
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
)

const (
	// maxBytes bounds the memory of the gaps. Beyond it, all are forgotten.
	maxBytes = 8 << 20
	// A gap outlives the compaction of its tombstones, and then only costs seeks. All gaps are therefore
	// forgotten after freeJumps, plus one for each point that it took to find them. Finding them again
	// thus adds about one step to each jump.
	freeJumps = 1 << 16
	// deletionSlots is how many recently deleted keys are counted.
	deletionSlots = 1 << 12
)

// Cache holds the gaps of one database. It is safe for concurrent use.
type Cache struct {
	current   atomic.Pointer[version]
	debt      atomic.Int64 // jumps less points; see freeJumps
	points    atomic.Uint64
	deletions [deletionSlots]atomic.Uint64 // a key's hash, with a count in the lowest byte

	mu       sync.Mutex // guards what follows, and the replacement of current
	tail     *commit    // not announced yet
	bypasses int
}

// version is an immutable state of the cache. Only the commits from unfinished on can have keys in its gaps.
type version struct {
	gaps       set
	unfinished *commit
}

// commit is an entry in the list of announced writes. It is freed once no view can reach it.
type commit struct {
	edits    []edit
	anyKey   bool                   // it may set keys that it does not list
	next     atomic.Pointer[commit] // set when it is announced
	finished bool                   // guarded by Cache.mu
}

// cutFrom takes the keys of the commits from this one on, except for one, out of some gaps. It returns the
// end of the list.
func (c *commit) cutFrom(gaps *set, except *commit) *commit {
	for ; c.next.Load() != nil; c = c.next.Load() {
		if c.anyKey {
			*gaps = set{}
		}
		if c == except || gaps.empty() {
			continue
		}
		for _, e := range c.edits {
			if e.kind == keySet {
				gaps.cut(e.span)
			}
		}
	}
	return c
}

// NewCache returns an empty cache.
func NewCache() *Cache {
	c := &Cache{tail: new(commit)}
	c.current.Store(&version{unfinished: c.tail})
	return c
}

// Points returns how many records, tombstones and old versions the iterators of all views have passed.
func (c *Cache) Points() uint64 { return c.points.Load() }

// Bypass runs a write that may set any key.
func (c *Cache) Bypass(write func() error) error {
	c.forget(1)
	defer c.forget(-1)
	return write()
}

// Forget drops all gaps, also those of open views.
func (c *Cache) Forget() { c.forget(0) }

// forget also adjusts the number of bypasses in progress.
func (c *Cache) forget(bypasses int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bypasses += bypasses
	c.tail.anyKey, c.tail.finished = true, true
	c.announceLocked()
	c.storeLocked(set{})
}

func (c *Cache) announce(edits []edit) *commit {
	c.mu.Lock()
	defer c.mu.Unlock()
	announced := c.tail
	announced.edits = edits
	c.announceLocked()
	return announced
}

func (c *Cache) announceLocked() {
	next := new(commit)
	c.tail.next.Store(next)
	c.tail = next
}

// publish applies the edits of a view, and finishes its commit if it has one.
func (c *Cache) publish(v *View, own *commit) {
	c.mu.Lock()
	defer c.mu.Unlock()
	gaps := c.current.Load().gaps
	gaps.apply(v.edits)
	v.start.cutFrom(&gaps, own)
	c.debt.Add(-v.paid)
	if own != nil {
		own.finished = true
	}
	c.storeLocked(gaps)
}

func (c *Cache) storeLocked(gaps set) {
	if gaps.empty() || gaps.bytes > maxBytes || c.bypasses > 0 {
		gaps = set{}
		c.debt.Store(0)
	}
	gaps.owned = false
	unfinished := c.current.Load().unfinished
	for unfinished.finished {
		unfinished = unfinished.next.Load()
	}
	c.current.Store(&version{gaps, unfinished})
}

func (c *Cache) chargeJump() {
	if c.debt.Add(1) > freeJumps {
		c.Forget()
	}
}

// countDeletion estimates how often a key has been deleted lately. Races and collisions only lose counts.
func (c *Cache) countDeletion(key []byte) uint64 {
	const maxCount = 0xff
	hash := xxhash.Sum64(key)
	slot, tag, count := &c.deletions[hash%deletionSlots], hash&^maxCount, uint64(1)
	if old := slot.Load(); old&^maxCount == tag {
		count = min(old&maxCount+1, maxCount)
	}
	slot.Store(tag | count)
	return count
}
