package faultinject

import (
	"io"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/testing/faults"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has faults of the clock, the state machines and the log output.

// skewed is a clock whose wall time may be wrong, and whose other readings may run at a wrong rate.
type skewed struct {
	*faults.RateClock
	injector *Injector

	mu      sync.Mutex
	faults  faults.Clock
	since   time.Duration // by the underlying Mono: since when it drifts as it does
	drifted int64         // in microseconds, until then
}

// WallMicros implements clock.Clock.
func (c *skewed) WallMicros() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	skew := c.faults.OffsetMS*1000 + c.driftedLocked()
	return c.Clock.WallMicros() + uint64(skew) // a negative one wraps round to itself
}

func (c *skewed) driftedLocked() int64 {
	return c.drifted + int64(float64(c.Clock.Mono()-c.since)/float64(time.Microsecond)*float64(c.faults.DriftPPM)/1e6)
}

func (c *skewed) set(f faults.Clock) {
	if c.SetRate(f.RatePPM) {
		c.injector.injected.clockRateChanges.Add(1)
	}
	f.RatePPM = 0 // the rest is about the wall clock
	c.mu.Lock()
	defer c.mu.Unlock()
	if f == c.faults {
		return
	}
	drifted := c.driftedLocked()
	if f == (faults.Clock{}) {
		if drifted != 0 || c.faults.OffsetMS != 0 {
			c.injector.injected.clockJumps.Add(1)
		}
		drifted = 0
	} else if f.OffsetMS != c.faults.OffsetMS {
		c.injector.injected.clockJumps.Add(1)
	}
	c.faults, c.since, c.drifted = f, c.Clock.Mono(), drifted
}

// gate is the faults that hold something up: the state machines, the log output.
type gate struct {
	stall    time.Duration
	blockLog bool
}

// beforeApply is the store's hook.
func (i *Injector) beforeApply(shardmap.ShardID) {
	g, changed := i.gate.now()
	if g.stall == 0 {
		return
	}
	i.injected.appliesStalled.Add(1)
	select {
	case <-time.After(g.stall):
	case <-changed:
	}
}

// LogOutput is an output for logs that may block.
func (i *Injector) LogOutput(w io.Writer) io.Writer { return logOutput{w, i} }

// LinesDropped says where to ask how many lines of the log nobody took in time.
func (i *Injector) LinesDropped(count func() int64) { i.linesDropped.Store(&count) }

type logOutput struct {
	io.Writer
	injector *Injector
}

// Write implements io.Writer.
func (o logOutput) Write(p []byte) (int, error) {
	counted := false
	for {
		g, changed := o.injector.gate.now()
		if !g.blockLog {
			return o.Writer.Write(p)
		}
		if !counted {
			counted = true
			o.injector.injected.logWritesBlocked.Add(1)
		}
		<-changed
	}
}
