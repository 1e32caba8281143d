package shardclock

import (
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

const (
	// maxAge is how long a reading is used before another is asked for.
	maxAge = 2 * time.Second
	// tolerance is how far the node's clock may be from the reading and still be used. It is then the
	// better one, since it has no network delay and does not step with each reading.
	tolerance = 100 * time.Millisecond
)

// Clock remembers the latest shard time that a leader has reported. It is safe for concurrent use.
type Clock struct {
	own clock.Clock
	ask func() uint64

	mu      sync.Mutex    // held while asking, so that concurrent callers share one answer
	reading uint64        // in microseconds; 0 before the first
	readAt  time.Duration // by own.Boot
	renewAt time.Duration // likewise
}

// New returns a clock. ask returns some shard's time in microseconds, or 0 if no leader answers soon.
func New(own clock.Clock, ask func() uint64) *Clock { return &Clock{own: own, ask: ask} }

// Now returns the estimate. Until a leader has answered, that is the node's own clock.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.own.Boot() >= c.renewAt {
		if reading := c.ask(); reading != 0 {
			c.reading, c.readAt = reading, c.own.Boot()
		}
		c.renewAt = c.own.Boot() + maxAge
	}
	wall := time.UnixMicro(int64(c.own.WallMicros()))
	estimate := time.UnixMicro(int64(c.reading)).Add(c.own.Boot() - c.readAt)
	if c.reading == 0 || wall.Sub(estimate).Abs() <= tolerance {
		return wall
	}
	return estimate
}
