package keyindex

import (
	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
)

// The keys of a slot are spread over the whole index, so each lookup costs a random read once the
// index exceeds the cache. A check may therefore read only freeBytes from disk, and one more byte
// for every dataPerByte bytes that its caller reads.
const (
	freeBytes   = 16 << 20
	dataPerByte = 8
)

// Even a cached lookup costs several times as much as hashing the key. After its first allKeys keys,
// a sampling check therefore looks up only one in sampleEvery.
const (
	allKeys     = 32768
	sampleEvery = 64
)

// Check tests IX1 in one snapshot of the database, for the keys that its caller reads there anyway.
// It tests all of them as long as the index is small or cached.
type Check struct {
	it      *pebble.Iterator // one view of the record and the entries, even if they are excised
	covered Slots
	entry   []byte
	err     error

	allowed, spent uint64 // bytes from disk
	keys, seed     uint64
	samples        bool
}

// NewCheck begins a check. The caller closes it before the snapshot.
func NewCheck(view *pebble.Snapshot) *Check {
	c := &Check{allowed: freeBytes}
	from, to := Bounds()
	if c.it, c.err = view.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to}); c.err == nil {
		c.covered, c.err = Covered(statedb.ReadIter(c.it))
	}
	return c
}

// Sample makes a long check faster. The seed chooses the keys that it still looks up.
func (c *Check) Sample(seed uint64) { c.samples, c.seed = true, seed }

// Key looks up the entry of a database key, if the key must have one.
func (c *Check) Key(k []byte, valueBytes int) {
	c.allowed += uint64(len(k)+valueBytes) / dataPerByte
	slot, userKey, ok := indexed(k)
	if !ok || c.err != nil || !c.covered.Has(slot) {
		return
	}
	if c.keys++; c.samples && c.keys > allKeys && (c.keys+c.seed)%sampleEvery != 0 || c.spent > c.allowed {
		return
	}
	c.entry = Key(c.entry[:0], userKey)
	found := c.it.SeekPrefixGE(c.entry)
	stats := c.it.Stats().InternalStats
	if c.spent = stats.BlockBytes - stats.BlockBytesInCache; found {
		return
	}
	if c.err = c.it.Error(); c.err == nil { // the message leaves out the key, which is user data
		c.err = kverr.New(kverr.Internal, "a key in slot %d has no entry in the key index", slot)
	}
}

// Close returns the first missing entry or read error.
func (c *Check) Close() error {
	if c.it != nil {
		if err := c.it.Close(); c.err == nil {
			c.err = err
		}
	}
	return c.err
}
