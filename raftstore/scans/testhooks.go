// This file exports what tests/gate needs. Product code must not use it; see ADR 0099.

package scans

import (
	"context"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
)

const NodeReadWait = nodeReadWait

// Describe returns why a view refuses a replica that had the given epoch when the read arrived.
func Describe(g *group.Group, epoch uint64, view state.Reader) (refusal, err error) {
	sh := share{group: g, epoch: epoch, mark: g.Applied().Mark()}
	err = sh.describe(view)
	return sh.err, err
}

// MakeCurrent brings one replica up to a linearizable read.
func (s *Service) MakeCurrent(ctx context.Context, g *group.Group) error {
	return s.makeCurrent(ctx, new(replica.NodeReadSpec), []share{{group: g}})
}
