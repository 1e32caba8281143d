package readcache

import (
	"math/rand/v2"
	"sync/atomic"
)

// Counter is a total that many goroutines increase without sharing a cache line.
type Counter struct {
	cells [32]struct {
		atomic.Uint64
		_ [56]byte
	}
}

// Increment adds one.
func (c *Counter) Increment() { c.cells[rand.Uint32()%uint32(len(c.cells))].Add(1) }

// Load returns the total.
func (c *Counter) Load() (sum uint64) {
	for i := range c.cells {
		sum += c.cells[i].Load()
	}
	return sum
}
