package node

import (
	"context"
	"slices"
	"sync"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/node/shardload"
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
	nodes := s.n.maps.Map().Nodes()
	answers := make([][]*adminv1.ShardLoad, len(nodes))
	var asked sync.WaitGroup
	for i, node := range nodes { // all at once, so that they measure the same interval
		asked.Go(func() {
			err := s.n.rpc.call(ctx, node.ID, shardload.Window+statusTimeout, wire.Unsent, func(ctx context.Context, conn *grpc.ClientConn) error {
				resp, err := adminv1.NewAdminClient(conn).ShardLoads(ctx, &adminv1.ShardLoadsRequest{Local: true})
				answers[i] = resp.GetShards()
				return err
			})
			if err != nil { // the cluster status reports nodes that are down
				s.n.log.Debug("a node did not report its load", "node", node.Name, "error", err)
			}
		})
	}
	asked.Wait()
	return &adminv1.ShardLoadsResponse{Shards: shardload.Merge(slices.Concat(answers...))}, nil
}
