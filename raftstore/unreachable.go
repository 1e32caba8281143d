package raftstore

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/shardmap"
)

// yieldPause keeps a node that is elected again from causing one election after another.
const yieldPause = 10 * time.Second

// yieldIfUnreachable gives up the leaderships of a node that most of its peers cannot reach (LH6). Its
// own connections may work, so Raft keeps it in charge, and the controller cannot ask it for a transfer.
// last is when it has done so before.
func (s *Store) yieldIfUnreachable(now time.Time, last *time.Time) {
	witnesses := s.opts.Network.BlamedBy()
	if len(witnesses) == 0 || now.Sub(*last) < yieldPause {
		return
	}
	due := slices.DeleteFunc(slices.Clone(s.Groups()), func(g *group.Group) bool { return !g.Leads() || !s.othersCanElect(g) })
	if len(due) > 0 {
		*last = now
	}
	fanout.Each(fanout.Bounded, due, func(_ int, g *group.Group) {
		// Only the witnesses are known to be better connected.
		var successor role.Successor
		for _, r := range g.Record().Replicas {
			if !slices.Contains(witnesses, r.Node) {
				successor.Not = append(successor.Not, r.Node)
			}
		}
		if t := g.Role().Leadership(); t != nil {
			g.Yield(t, successor, "cannot be reached by most other nodes")
		}
	})
}

// othersCanElect reports whether a shard has a quorum without this node, whose vote nobody could ask for.
func (s *Store) othersCanElect(g *group.Group) bool {
	voters, running := 0, 0
	for _, r := range g.Record().Replicas {
		if r.Role != shardmap.Voter {
			continue
		}
		voters++
		if r.Node != s.opts.Self && (s.opts.Network.Health(r.Node).Responsive || s.opts.Alive(r.Node)) {
			running++
		}
	}
	return running > voters/2
}
