package kvserver

import (
	"context"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Flush is that of txn.Coordinator. The caller has authorized it. It does not end with ctx, so that a client
// which disconnects leaves no database locked.
func (s *Server) Flush(ctx context.Context, databases state.Databases, slots []shardmap.Arc) error {
	if err := s.enterUnary(); err != nil {
		return err
	}
	defer s.leaveUnary()
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer s.untilCut(cancel)()
	return s.coordinator.Flush(ctx, databases, slots)
}
