package kvserver

import (
	"context"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/restoring"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

// This file lets a restore use the shards that are closed to all other clients.

// checkFenced refuses an operation whose fence no shard would compare with its own (BK9).
func (s *Server) checkFenced(op *kvv1.Operation) error {
	if isRead(op) || kvop.SpansSlots(op) {
		return kverr.New(kverr.Invalid, "only a write to a single slot may have restore_fence")
	}
	return nil
}

func isRestore(ctx context.Context) bool {
	_, is := restoring.FenceOf(ctx)
	return is
}
