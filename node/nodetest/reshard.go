package nodetest

import (
	"context"
	"errors"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// Reshard makes one attempt to send a request to the controller.
func (c *Cluster) Reshard(ctx context.Context, req *adminv1.ReshardRequest) (resp *adminv1.ReshardResponse, err error) {
	err = c.callResharding(ctx, func(ctx context.Context, service adminv1.ReshardingClient) error {
		resp, err = service.Reshard(ctx, req)
		return err
	})
	return resp, err
}

// LatestReshard returns what the controller reports, or nil if none answers.
func (c *Cluster) LatestReshard(ctx context.Context) (progress *adminv1.ReshardProgress) {
	_ = c.callResharding(ctx, func(ctx context.Context, service adminv1.ReshardingClient) error { // callers poll
		resp, err := service.ReshardStatus(ctx, &adminv1.ReshardStatusRequest{})
		progress = resp.GetProgress()
		return err
	})
	return progress
}

func (c *Cluster) callResharding(ctx context.Context, call func(context.Context, adminv1.ReshardingClient) error) error {
	leader := c.Leader(shardmap.SystemShard)
	if leader == nil {
		return kverr.New(kverr.NotLeader, "the system shard has no leader")
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	conn := c.Conn(leader.Index)
	err := call(ctx, adminv1.NewReshardingClient(conn))
	return errors.Join(wire.ErrorFromStatus(err, wire.MaybeSent), conn.Close())
}

// Arcs returns the slot ranges of the data shards in a running node's map.
func (s *Server) Arcs() (arcs []shardmap.Arc) {
	for _, rec := range s.Node().Map().Records() {
		if rec.Shard != shardmap.SystemShard {
			arcs = append(arcs, rec.Arc)
		}
	}
	return arcs
}
