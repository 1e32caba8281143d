package catchup

import (
	"sync"
	"time"
)

// The limits, in election timeouts. Those are 2 and 5 seconds by default.
const (
	catchUpWithin   = 4
	fallBehindAfter = 10
	// minTimeout keeps a short election timeout from making the limits too strict for a busy disk.
	minTimeout = 500 * time.Millisecond
)

// Tracker follows the progress of one replica. A new one reports that the replica is behind. It is
// safe for concurrent use.
type Tracker struct {
	electionTimeout func() time.Duration

	mu       sync.Mutex
	progress progress
}

type progress struct {
	goal     uint64    // a commit index of the leader
	learned  time.Time // when the goal was set
	pending  bool      // the goal has not been applied
	timely   bool      // goals are being reached in time
	caughtUp bool      // it has also been seen within reach of the other logs since then
}

// NewTracker returns a tracker for a replica with the given election timeout.
func NewTracker(electionTimeout func() time.Duration) *Tracker {
	return &Tracker{electionTimeout: electionTimeout}
}

// Observe records the leader's commit index and the replica's applied index.
func (t *Tracker) Observe(now time.Time, commit, applied uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.updateLocked(now, applied)
	if p := &t.progress; !p.pending {
		p.goal, p.learned, p.pending = commit, now, true
		t.updateLocked(now, applied)
	}
}

// CaughtUp reports whether the replica, which has the given applied index, is caught up. retained
// says whether the entries that it lacks are so few that every member still has them.
func (t *Tracker) CaughtUp(now time.Time, applied uint64, retained bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.updateLocked(now, applied)
	p := &t.progress
	p.caughtUp = p.caughtUp || p.timely && retained
	return p.caughtUp
}

// Assume counts the replica as caught up until heartbeats show otherwise or fail to arrive. It is
// for a replica that was split off one that is caught up.
func (t *Tracker) Assume(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.progress = progress{learned: now, timely: true, caughtUp: true}
}

func (t *Tracker) updateLocked(now time.Time, applied uint64) {
	p := &t.progress
	age, timeout := now.Sub(p.learned), max(t.electionTimeout(), minTimeout)
	if age > fallBehindAfter*timeout {
		p.timely, p.caughtUp = false, false
	}
	if p.pending && applied >= p.goal {
		p.pending = false
		p.timely = p.timely || age <= catchUpWithin*timeout
	}
}
