package replica

import (
	"sync/atomic"
	"time"
)

// Milestone is the time at which something first happened, as an offset from a start that its owner
// knows. It is atomic because the sweeper may answer a call while its entry or round moves on.
type Milestone struct{ offset atomic.Int64 }

// Reach records the offset unless the milestone was reached before.
func (m *Milestone) Reach(offset time.Duration) { m.offset.CompareAndSwap(0, int64(max(offset, 1))) }

// Get returns the offset, or zero if the milestone has not been reached.
func (m *Milestone) Get() time.Duration { return time.Duration(m.offset.Load()) }

// Reset forgets that the milestone was reached.
func (m *Milestone) Reset() { m.offset.Store(0) }
