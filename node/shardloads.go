package node

import (
	"context"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/node/status/shardload"
	"github.com/ringfort/ringfort/shardmap"
)

// ShardLoads implements adminv1.AdminServer.
func (s adminService) ShardLoads(ctx context.Context, req *adminv1.ShardLoadsRequest) (*adminv1.ShardLoadsResponse, error) {
	if req.GetLocal() {
		store := s.n.store.Load()
		if store == nil {
			return &adminv1.ShardLoadsResponse{}, nil
		}
		loads, err := shardload.Measure(ctx, store.Groups())
		return &adminv1.ShardLoadsResponse{Shards: loads}, err
	}
	// All nodes have to measure the same interval.
	answers := fanout.Map(fanout.AtOnce, s.n.maps.Map().Nodes(), func(node shardmap.Node) []*adminv1.ShardLoad {
		admin := s.n.pool.Admin(node.ID, shardload.Window+statusTimeout, wire.Unsent)
		resp, err := admin.ShardLoads(ctx, &adminv1.ShardLoadsRequest{Local: true})
		if err != nil { // the cluster status reports nodes that are down
			s.n.log.Debug("a node did not report its load", "node", node.Name, "error", err)
		}
		return resp.GetShards()
	})
	return &adminv1.ShardLoadsResponse{Shards: shardload.Merge(slices.Concat(answers...))}, nil
}
