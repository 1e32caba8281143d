package watchdog

import (
	"time"

	"github.com/ringfort/ringfort/raftstore/group/electiontimer"
)

// ExpireLeaders makes the followers whose leader has been silent for the election timeout campaign.
// Raft itself looks only every one to two timeouts. ExpireLeaders returns the time until the next leader
// may expire. Only the goroutine that calls Group.Tick may call it.
func (w *Watchdog) ExpireLeaders(now time.Time) (next time.Duration) {
	timeout := w.opts.Election.Timeout()
	next = timeout
	for _, g := range w.opts.Groups() {
		heard, follows := g.Role().LastContact()
		if !follows {
			continue
		}
		if left := timeout - now.Sub(heard); left > 0 {
			next = min(next, left)
		} else if err := electiontimer.CheckNow(g.Role().Raft()); err != nil {
			w.opts.Logger.Warn("could not start an election on time", "shard", g.Shard(), "err", err)
		}
	}
	return next
}
