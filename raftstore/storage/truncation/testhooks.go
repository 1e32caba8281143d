// This file exports what tests/gate needs. Product code must not use it; see docs/design/structure.md.

package truncation

import "github.com/ringfort/ringfort/raftstore/group"

const (
	FlushPoll = flushPoll
	PinGrace  = pinGrace
)

// LogBytes returns the size of all logs.
func (f *Flusher) LogBytes() (sum int64) { return f.logBytes() }

// Retain pins a replica's log at an index.
func (f *Flusher) Retain(g *group.Group, index uint64) { f.pins.retain(g, index) }
