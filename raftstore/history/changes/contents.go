package changes

import (
	"sync/atomic"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Contents is what a Buffer remembers: every change in Slots after version Floor, up to Last.
type Contents struct {
	Slots       shardmap.Arc
	Floor, Last uint64
	Entries     [][]state.Change // shared and read-only; none is empty
}

// Preserve makes the buffer continue to record after End, which then affects only its readers. A
// replica that stops ends its watches first, and may apply more entries after that.
func (b *Buffer) Preserve() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.why == nil {
		b.mu.preserved = true
	}
}

// Contents returns what the buffer remembers, or false if End has discarded it.
func (b *Buffer) Contents() (Contents, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.why != nil && !b.mu.preserved {
		return Contents{}, false
	}
	c := Contents{Slots: b.Slots, Floor: b.mu.floor, Last: b.mu.last}
	for _, e := range b.mu.entries {
		c.Entries = append(c.Entries, e.Changes)
	}
	return c, true
}

// Restore returns a buffer with as many of the newest entries of c as its share allows.
func Restore(share *atomic.Int64, c Contents) *Buffer {
	b := New(share, c.Floor)
	b.Slots = c.Slots
	entries := make([]Entry, len(c.Entries))
	for i, changes := range c.Entries {
		entries[i] = NewEntry(changes, nil)
	}
	b.Append(entries, c.Last)
	return b
}
