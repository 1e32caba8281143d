package logs

import "github.com/ringfort/ringfort/raftstore/group"

const (
	FlushPoll = flushPoll
	PinGrace  = pinGrace
)

func (f *Flusher) LogBytes() (sum int64) { return f.logBytes() }

func (f *Flusher) Retain(g *group.Group, index uint64) { f.pins.retain(g, index) }
