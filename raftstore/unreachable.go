package raftstore

import (
	"slices"

	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/shardmap"
)

// yieldIfUnreachable gives up the leaderships of a node that most of its peers cannot reach (LH6). Its
// own connections may work, so Raft keeps it in charge, and the controller cannot ask it for a transfer.
func (s *Store) yieldIfUnreachable() {
	witnesses := s.opts.Network.BlamedBy()
	if len(witnesses) == 0 {
		return
	}
	fanout.Each(fanout.Bounded, s.Groups(), func(_ int, g *group.Group) {
		t := g.Role().Leadership()
		if t == nil {
			return
		}
		// Only the witnesses are known to be better connected.
		var others []shardmap.NodeID
		for _, r := range g.Record().Replicas {
			if !slices.Contains(witnesses, r.Node) {
				others = append(others, r.Node)
			}
		}
		successor := role.Successor{Not: others}
		if _, err := g.Role().FitVoter(t, successor, false); err == nil {
			g.Yield(t, successor, "cannot be reached by most other nodes")
		}
	})
}
