package gaps

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
)

const (
	// maxBytes bounds the memory of the gaps. Beyond it, all are forgotten.
	maxBytes = 8 << 20
	// A gap outlives the compaction of its tombstones, and then only costs seeks. All gaps are therefore
	// forgotten after freeJumps, plus one for each point that it took to find them. Finding them again
	// thus adds about one step to each jump. A deletion that extends a gap makes up for an earlier jump, so
	// that a busy queue keeps its gap.
	freeJumps = 1 << 16
	// Every key that is written is looked up among the gaps. While those exceed largeBytes, each
	// bytesPerJump of edits therefore count as a jump, so that writers do not pay for them for ever.
	largeBytes, bytesPerJump = 128 << 10, 1 << 10
	// deletionSlots is how many recently deleted keys are counted.
	deletionSlots = 1 << 12
)

// Cache holds the gaps of one database. It is safe for concurrent use.
type Cache struct {
	current   atomic.Pointer[set] // immutable; it has no key that is live, or that an announced commit sets
	journal   journal
	settled   atomic.Uint64 // the position in the journal before which all commits have finished
	debt      atomic.Int64  // jumps less points; see freeJumps
	points    atomic.Uint64
	deletions [deletionSlots]atomic.Uint64 // a key's hash, with a count in the lowest byte

	mu         sync.Mutex // guards what follows, and the changes of current, journal and settled
	unfinished []uint64   // the positions of commits, in ascending order
	bypasses   int
}

// NewCache returns an empty cache.
func NewCache() *Cache {
	c := new(Cache)
	c.Forget()
	return c
}

// Points returns how many records, tombstones and old versions all walks and lookups have passed.
func (c *Cache) Points() uint64 { return c.points.Load() }

// Bypass runs a write that may set any key.
func (c *Cache) Bypass(write func() error) error {
	c.forget(1)
	defer c.forget(-1)
	return write()
}

// Forget drops all gaps, and keeps the open views from publishing any.
func (c *Cache) Forget() { c.forget(0) }

// forget also adjusts the number of bypasses in progress.
func (c *Cache) forget(bypasses int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bypasses += bypasses
	c.storeLocked(set{})
	c.journal.restart()
	c.settleLocked()
}

// announce must be called before Pebble shows a commit. It returns the commit's position.
func (c *Cache) announce(commit edits) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	gaps, position := *c.current.Load(), c.journal.end.Load()
	gaps.cutSets(commit)
	jumps := (position%bytesPerJump + uint64(len(commit))) / bytesPerJump
	if gaps.bytes > largeBytes && c.debt.Add(int64(jumps)) > freeJumps {
		c.storeLocked(set{})
	} else if gaps.owned {
		c.storeLocked(gaps)
	}
	c.unfinished = append(c.unfinished, position)
	c.journal.append(commit)
	return position
}

// finish ends the commit of a view, and publishes the gaps that it has found or extended.
func (c *Cache) finish(v *View, position uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.Index(c.unfinished, position)
	c.unfinished = slices.Delete(c.unfinished, i, i+1)
	c.settleLocked()

	gaps := *c.current.Load()
	extended := gaps.grow(*v.edits)
	if !gaps.owned {
		return
	}
	after := position + uint64(len(*v.edits))
	if c.journal.cut(&gaps, v.start, position) && c.journal.cut(&gaps, after, c.journal.end.Load()) {
		c.debt.Add(-v.paid - min(extended, max(c.debt.Load(), 0)))
		c.storeLocked(gaps)
	}
}

// add publishes gaps that have none of the keys that were set before a position.
func (c *Cache) add(found *set, position uint64, paid int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.journal.cut(found, position, c.journal.end.Load()) {
		gaps := *c.current.Load()
		gaps.addAll(found)
		c.debt.Add(-paid)
		c.storeLocked(gaps)
	}
}

func (c *Cache) settleLocked() {
	if len(c.unfinished) > 0 {
		c.settled.Store(c.unfinished[0])
	} else {
		c.settled.Store(c.journal.end.Load())
	}
}

func (c *Cache) storeLocked(gaps set) {
	if gaps.empty() || gaps.bytes > maxBytes || c.bypasses > 0 {
		gaps = set{}
		c.debt.Store(0)
	}
	gaps.owned = false
	c.current.Store(&gaps)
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
