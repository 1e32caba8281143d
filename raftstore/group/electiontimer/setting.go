package electiontimer

import (
	"sync/atomic"
	"time"
)

// spread is the time within which all reachable nodes learn of a change, even if they have to poll.
const spread = 3 * time.Second

// Timing is what a node derives its timers from. Outside a transition, both fields are the timeout.
type Timing struct {
	Wait time.Duration // the timeout for waiting on other replicas
	Pace time.Duration // the timeout that heartbeats are spaced for
}

// Setting is a node's election timeout. It is safe for concurrent use.
type Setting struct {
	wanted  atomic.Int64
	current atomic.Pointer[Timing]

	// These belong to the caller of Advance.
	target time.Duration
	until  time.Time // the end of the transition to target
}

// New returns a setting that has the timeout at once.
func New(timeout time.Duration) *Setting {
	s := &Setting{target: timeout}
	s.Set(timeout)
	s.current.Store(&Timing{Wait: timeout, Pace: timeout})
	return s
}

// Set requests another timeout. The next call of Advance begins the transition.
func (s *Setting) Set(timeout time.Duration) { s.wanted.Store(int64(timeout)) }

// Timing returns the values in force.
func (s *Setting) Timing() Timing { return *s.current.Load() }

// Timeout returns how long the node currently waits for other replicas.
func (s *Setting) Timeout() time.Duration { return s.Timing().Wait }

// Advance begins or ends a transition, and reports whether the timing has changed. One goroutine calls
// it periodically.
func (s *Setting) Advance(now time.Time) (changed bool) {
	before := s.Timing()
	next := before
	if wanted := time.Duration(s.wanted.Load()); wanted != s.target {
		// A heartbeat that is already scheduled may be a third of the old timeout away.
		s.target, s.until = wanted, now.Add(spread+before.Wait/3)
		next = Timing{Wait: max(before.Wait, wanted), Pace: min(before.Pace, wanted)}
	} else if !now.Before(s.until) {
		next = Timing{Wait: wanted, Pace: wanted}
	}
	if next == before {
		return false
	}
	s.current.Store(new(next))
	return true
}
