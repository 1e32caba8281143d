package keyindex

import (
	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/statedb"
)

// Check tests IX1 in one snapshot of the database, for the keys that its caller reads there anyway.
type Check struct {
	it      *pebble.Iterator // one view of the record and the entries, even if they are excised
	covered Slots
	entry   []byte
	err     error
}

// NewCheck begins a check. The caller closes it before the snapshot.
func NewCheck(view *pebble.Snapshot) *Check {
	c := new(Check)
	from, to := Bounds()
	if c.it, c.err = view.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to}); c.err == nil {
		c.covered, c.err = Covered(statedb.ReadIter(c.it))
	}
	return c
}

// Key looks up the entry of a database key, if the key must have one.
func (c *Check) Key(k []byte) {
	slot, userKey, ok := indexed(k)
	if !ok || c.err != nil || !c.covered.Has(slot) {
		return
	}
	c.entry = Key(c.entry[:0], userKey)
	if c.it.SeekPrefixGE(c.entry) {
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
