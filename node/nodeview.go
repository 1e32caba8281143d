package node

import (
	"context"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// view opens a view of the replicas that Group would return, for kvserver.Options.NodeView.
func (s dataShards) view(ctx context.Context, spec *replica.NodeReadSpec) (kvserver.NodeView, error) {
	store := s.n.store.Load()
	if store == nil {
		return nil, kverr.New(kverr.Unavailable, "this node is still starting; use another node")
	}
	polled := !s.n.maps.unpolled.Load()
	v, err := store.NodeView(ctx, spec, func(rec *shardmap.Record) bool { return polled && !s.n.ruledOut(*rec) })
	if err != nil {
		return nil, err // without a typed nil
	}
	return v, nil
}
