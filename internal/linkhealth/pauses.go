package linkhealth

import (
	"sync"
	"time"
)

// pauseMemory is how long a pause is remembered at least, so that it covers the responses that it delayed.
const pauseMemory = time.Second

// Pauses measures how long this process has recently stood still, from the lateness of a periodic
// timer. The zero value is ready, and safe for concurrent use.
type Pauses struct {
	mu                sync.Mutex
	due               time.Time // of the next tick
	rotated           time.Time
	current, previous time.Duration
}

// Tick notes that the timer has fired, and that it should do so again within period.
func (p *Pauses) Tick(now time.Time, period time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.rotated) >= pauseMemory {
		p.rotated = now
		p.previous, p.current = p.current, 0
	}
	p.current = max(p.current, p.overdue(now))
	p.due = now.Add(period)
}

// Longest returns the longest recent pause, including one that the timer has not noticed yet.
func (p *Pauses) Longest(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(p.current, p.previous, p.overdue(now))
}

func (p *Pauses) overdue(now time.Time) time.Duration {
	if p.due.IsZero() {
		return 0
	}
	return now.Sub(p.due)
}
