package boottime

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

const (
	// maxAnchorAge is how long a reading of the kernel is used.
	maxAnchorAge = 100 * time.Millisecond
	// maxSkew allows for the time between the readings of the wall clock and the monotonic clock.
	maxSkew = 100 * time.Microsecond
)

// UpperBound returns a function like c.Boot whose results can be a little late, but never early. Use it
// to check whether something has ended. The time at which something began must come from c.Boot.
func UpperBound(c clock.Clock) func() time.Duration {
	// Other clocks need not follow package time, and other systems may correct their wall clock only some
	// time after they resume.
	if _, isSystem := c.(*clock.System); !isSystem || runtime.GOOS != "linux" {
		return c.Boot
	}
	start := time.Now()
	e := &estimator{boot: c.Boot, wallAndMono: func() (wall, mono time.Duration) {
		now := time.Now()
		return time.Duration(now.UnixNano()), now.Sub(start)
	}}
	return e.now
}

type estimator struct {
	boot        func() time.Duration
	wallAndMono func() (wall, mono time.Duration)
	anchor      atomic.Pointer[anchor]
}

// anchor is a reading of all three clocks. The boot clock was read last, so a pause between the
// readings can only make the estimates late.
type anchor struct{ wall, mono, boot time.Duration }

func (e *estimator) now() time.Duration {
	a := e.anchor.Load()
	wall, mono := e.wallAndMono()
	if a != nil {
		byWall, byMono := wall-a.wall, mono-a.mono
		if byMono < maxAnchorAge && (byWall-byMono).Abs() <= maxSkew {
			return a.boot + max(byWall, byMono)
		}
	}
	boot := e.boot()
	e.anchor.Store(&anchor{wall, mono, boot})
	return boot
}
