package nodetest

import (
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

// Skews are the errors of the nodes' wall clocks, by index. The zero value has none.
type Skews [8]atomic.Int64

// Set puts the wall clock of a node ahead of the true time, or behind it if by is negative.
func (s *Skews) Set(index int, by time.Duration) { s[index].Store(by.Microseconds()) }

// Clock is for Options.Clock.
func (s *Skews) Clock(index int) clock.Clock { return skewedClock{clock.NewVirtual(), &s[index]} }

type skewedClock struct {
	clock.Clock
	micros *atomic.Int64
}

// WallMicros implements clock.Clock.
func (c skewedClock) WallMicros() uint64 {
	return uint64(int64(c.Clock.WallMicros()) + c.micros.Load())
}
