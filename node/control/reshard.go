package control

import (
	"context"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/controller"
)

// Resharding serves admin.v1.Resharding.
type Resharding struct {
	adminv1.UnsafeReshardingServer

	Controller *controller.Controller
}

// Reshard implements adminv1.ReshardingServer.
func (r Resharding) Reshard(ctx context.Context, req *adminv1.ReshardRequest) (*adminv1.ReshardResponse, error) {
	return r.Controller.Reshard(ctx, req)
}

// ReshardStatus implements adminv1.ReshardingServer.
func (r Resharding) ReshardStatus(ctx context.Context, _ *adminv1.ReshardStatusRequest) (*adminv1.ReshardStatusResponse, error) {
	progress, err := r.Controller.LatestReshard(ctx)
	if err != nil {
		return nil, err
	}
	return &adminv1.ReshardStatusResponse{Progress: progress}, nil
}
