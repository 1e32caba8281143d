package backup

import (
	"context"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

const (
	// syncEvery is how long an agreed reading is used before another is asked for.
	syncEvery = 10 * time.Second
	// agreedFor is how long an agreed reading outranks later ones that are not.
	agreedFor = time.Hour
	// ownTolerance is how far the machine's clock may be from a reading and still be used. It is then
	// the better one, since it has no network delay.
	ownTolerance = 100 * time.Millisecond
)

// ClocksApart is how far the clocks of the nodes and of this machine may be apart, so that what is said to be
// there up to a time is there.
const ClocksApart = time.Second

// Reading is the time of a cluster.
type Reading struct {
	Time time.Time // zero if it is unknown
	// Agreed says that a majority of several clocks shows this time.
	Agreed bool
}

// Clock follows the time of a cluster on the machine's monotonic clock (BS9). It is safe for concurrent use.
type Clock struct {
	own  clock.Clock
	read func(context.Context) Reading

	mu     sync.Mutex
	last   Reading
	readAt time.Duration // by own.Mono
}

// NewClock returns a clock that shows the machine's time until Sync has succeeded.
func NewClock(own clock.Clock, read func(context.Context) Reading) *Clock {
	return &Clock{own: own, read: read}
}

// Sync takes a new reading if one is due, and reports whether Now rests on an agreed one.
func (c *Clock) Sync(ctx context.Context) (agreed bool) {
	c.mu.Lock()
	fresh := c.last.Agreed && c.own.Mono()-c.readAt < syncEvery
	c.mu.Unlock()
	if fresh {
		return true
	}
	r := c.read(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Agreed || !c.last.Agreed || c.own.Mono()-c.readAt > agreedFor {
		c.last, c.readAt = r, c.own.Mono()
	}
	return c.last.Agreed
}

// Now returns the time of the cluster. It does not wait.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	own := time.UnixMicro(int64(c.own.WallMicros()))
	estimate := c.last.Time.Add(c.own.Mono() - c.readAt).Truncate(time.Microsecond)
	if c.last.Time.IsZero() || own.Sub(estimate).Abs() <= ownTolerance {
		return own
	}
	return estimate
}
