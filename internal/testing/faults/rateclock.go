package faults

import (
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

// RateClock is a clock whose monotonic readings, Mono and Boot, can run too fast or too slowly. They
// never jump, so what they have gained or lost remains when the rate changes. It is safe for
// concurrent use.
type RateClock struct {
	clock.Clock

	mu     sync.Mutex
	ppm    int64
	since  time.Duration // when ppm was set, by the underlying Mono
	gained time.Duration // until then
}

// NewRateClock returns a clock that follows c until SetRate is called.
func NewRateClock(c clock.Clock) *RateClock { return &RateClock{Clock: c} }

// SetRate makes the clock run too fast by ppm millionths, or too slowly if ppm is negative. It reports
// whether that changed the rate.
func (c *RateClock) SetRate(ppm int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ppm == c.ppm {
		return false
	}
	now := c.Clock.Mono()
	c.ppm, c.since, c.gained = ppm, now, c.gainLocked(now)
	return true
}

func (c *RateClock) gainLocked(now time.Duration) time.Duration {
	return c.gained + time.Duration(float64(now-c.since)*float64(c.ppm)/1e6)
}

// Mono implements clock.Clock.
func (c *RateClock) Mono() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.Clock.Mono()
	return now + c.gainLocked(now)
}

// Boot implements clock.Clock.
func (c *RateClock) Boot() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	gain := c.gainLocked(c.Clock.Mono())
	return c.Clock.Boot() + gain
}
