package watchdog

import (
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// isolation tells a node that is cut off from one whose leaders have failed.
type isolation struct {
	isolated bool
	asked    time.Time
	answered *sync.Map // the nodes that have answered since then; nil between two rounds
}

// Isolated reports whether none of the node's replicas reaches a quorum. It sends pings only while some
// replica misses its heartbeats, and does not wait for them. One goroutine must call it periodically.
func (w *Watchdog) Isolated(now time.Time) bool {
	s, groups, patience := &w.isolation, w.opts.Groups(), 2*w.opts.Election.Timeout()/5
	if now.Sub(s.asked) < patience {
		return s.isolated
	}
	if s.answered != nil {
		s.isolated = len(groups) > 0 && !slices.ContainsFunc(groups, s.reachesQuorum)
		s.answered = nil
	}
	since := now.Add(-w.opts.Election.Timeout() / 2)
	if s.isolated || slices.ContainsFunc(groups, func(g *group.Group) bool { return !g.Role().HasContact(since) }) {
		s.asked, s.answered = now, w.pingMembers(groups, patience)
	}
	return s.isolated
}

func (w *Watchdog) pingMembers(groups []*group.Group, timeout time.Duration) (answered *sync.Map) {
	answered = new(sync.Map)
	asked := make(map[shardmap.NodeID]bool)
	for _, g := range groups {
		for _, m := range g.Record().Replicas {
			if m.Node == g.Node() || asked[m.Node] {
				continue
			}
			asked[m.Node] = true
			w.opts.Network.Confirm(m.Node, nil, timeout, func(_ transport.Confirmation, err error) {
				if err == nil {
					answered.Store(m.Node, true)
				}
			})
		}
	}
	return answered
}

func (s *isolation) reachesQuorum(g *group.Group) bool {
	voters, reached := 0, 0
	for _, m := range g.Record().Replicas {
		if m.Role != shardmap.Voter {
			continue
		}
		voters++
		if _, answered := s.answered.Load(m.Node); answered || m.Node == g.Node() {
			reached++
		}
	}
	return reached > voters/2
}
