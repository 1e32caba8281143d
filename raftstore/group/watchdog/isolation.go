package watchdog

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// isolation tells a node that is cut off from one whose leaders have failed.
type isolation struct {
	isolated bool
	asked    time.Time // when the current round of pings began; zero between two rounds
	decideAt time.Time
}

// Isolated reports whether none of the node's replicas reaches a quorum. It sends pings only while some
// replica misses its heartbeats, and does not wait for them. One goroutine must call it periodically.
func (w *Watchdog) Isolated(now time.Time) bool {
	s, groups, timeout := &w.isolation, w.opts.Groups(), w.opts.Election.Timeout()
	if now.Before(s.decideAt) {
		return s.isolated
	}
	if !s.asked.IsZero() {
		s.isolated = len(groups) > 0 && !slices.ContainsFunc(groups, w.reachesQuorum)
		s.asked = time.Time{}
	}
	since := now.Add(-timeout / 2)
	if s.isolated || slices.ContainsFunc(groups, func(g *group.Group) bool { return !g.Role().HasContact(since) }) {
		farthest := w.pingMembers(groups, timeout)
		s.asked, s.decideAt = now, now.Add(timeout/3+farthest)
	}
	return s.isolated
}

// pingMembers returns the longest of their round trips so far.
func (w *Watchdog) pingMembers(groups []*group.Group, timeout time.Duration) (farthest time.Duration) {
	asked := make(map[shardmap.NodeID]bool)
	for _, g := range groups {
		for _, m := range g.Record().Replicas {
			if m.Node == g.Node() || asked[m.Node] {
				continue
			}
			asked[m.Node] = true
			farthest = max(farthest, w.opts.Network.Health(m.Node).Shortest)
			w.opts.Network.Confirm(m.Node, nil, timeout, func(transport.Confirmation, error) {}) // The link's record notes the response.
		}
	}
	return farthest
}

func (w *Watchdog) reachesQuorum(g *group.Group) bool {
	voters, reached := 0, 0
	for _, m := range g.Record().Replicas {
		if m.Role != shardmap.Voter {
			continue
		}
		voters++
		if m.Node == g.Node() || !w.opts.Network.Health(m.Node).LastResponse.Before(w.isolation.asked) {
			reached++
		}
	}
	return reached > voters/2
}
