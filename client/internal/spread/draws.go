package spread

import (
	"sync/atomic"
	"time"
)

const drawSteps = 1 << 20

// Draws provides the random numbers for [Choose]. Gets that begin within half a response time share one,
// because a node pays mostly for frames, and those gets could share a frame. The zero value is ready, and
// safe for concurrent use.
type Draws struct {
	current atomic.Uint64
	until   atomic.Int64
}

// Next returns a number above 0 and below 1. below must return a uniform integer that is less than n.
func (d *Draws) Next(leader *Node, below func(n uint64) uint64, now time.Duration) float64 {
	if int64(now) >= d.until.Load() {
		d.current.Store(below(drawSteps))
		d.until.Store(int64(now + leader.mean(now)/2))
	}
	return (float64(d.current.Load()) + 0.5) / drawSteps
}
