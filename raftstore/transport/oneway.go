package transport

import "time"

// This file keeps a leader that can send but not receive from delaying its own replacement. Each of its
// appends would restart a follower's election timeout.

// heartbeatSlack is how long a heartbeat may take beyond twice the time of the previous one.
const heartbeatSlack = 30 * time.Millisecond

// openHeartbeat is the heartbeat that a follower has yet to answer. The follower's mutex guards it.
type openHeartbeat struct {
	ended        chan struct{} // nil if there is none
	previousTook time.Duration
}

func (f *follower) beginHeartbeat() (ended func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	own := make(chan struct{})
	f.heartbeat.ended = own
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		close(own)
		f.heartbeat = openHeartbeat{previousTook: max(time.Since(f.beaten), 1)}
	}
}

// overdueHeartbeat returns a channel that is closed when that heartbeat ends, or nil.
func (f *follower) overdueHeartbeat() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	h := f.heartbeat
	if h.ended == nil || h.previousTook == 0 || f.progress.LastContact.After(f.beaten) || time.Since(f.beaten) < 2*h.previousTook+heartbeatSlack {
		return nil
	}
	return h.ended
}

// awaitOverdueHeartbeat delays an append while the heartbeats of all followers are overdue. Whatever would
// end the append also ends the heartbeat.
func (g *Group) awaitOverdueHeartbeat(f *follower) {
	if ended := f.overdueHeartbeat(); ended != nil && g.hearsNoFollower() {
		<-ended
	}
}

// awaitStepDown keeps a failed heartbeat open for a moment. Raft checks its quorum up to 10 ms late, and the
// delayed appends must not be sent meanwhile.
func (g *Group) awaitStepDown(stop <-chan struct{}) {
	select {
	case <-time.After(heartbeatSlack):
	case <-stop:
	case <-g.closed:
	}
}

func (g *Group) hearsNoFollower() bool {
	g.leadership.Lock()
	defer g.leadership.Unlock()
	for _, f := range g.leadership.followers {
		if f.overdueHeartbeat() == nil {
			return false
		}
	}
	return true
}
