package cluster

import (
	"context"
	"errors"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/restore"
	"github.com/ringfort/ringfort/internal/kverr"
)

// initFrom forms a cluster from a backup, or resumes that.
func initFrom(ctx context.Context, env *cmdenv.Env, request *adminv1.InitRequest, f restore.Flags, wait, factorGiven bool) error {
	var formed *adminv1.InitResponse
	restored, err := restore.NewCluster(ctx, env, f, func(seeded *adminv1.InitSeededRequest) (err error) {
		seeded.Init = request
		if formed, err = formSeeded(ctx, env, seeded, wait); err != nil {
			return err
		}
		return adopt(env, request, formed, factorGiven)
	})
	if err != nil {
		return err
	}
	return printFormed(env.Out, formed, len(formed.GetNodes()), restored)
}

func formSeeded(ctx context.Context, env *cmdenv.Env, request *adminv1.InitSeededRequest, wait bool) (*adminv1.InitResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, env.TimeoutOr(initTimeout))
	defer cancel()
	formed, err := formWhenPossible(ctx, env, wait, func() (*adminv1.InitResponse, error) {
		return admin.Call(ctx, env.Cluster.Endpoint(wire.MaybeSent), admin.Conn.InitSeeded, request)
	})
	if !errors.Is(err, kverr.Conflict) {
		return formed, err
	}
	status, failure := admin.Call(ctx, env.SystemLeader(cmdenv.FailoverTimeout), admin.Conn.ClusterStatus, &adminv1.ClusterStatusRequest{})
	if failure != nil {
		return nil, errors.Join(failure, err)
	}
	if status.GetRestoring() == "" {
		return nil, &exit.Error{Code: exit.Conflict, Err: errors.New("the cluster is already formed, and has no unfinished restore; nothing was changed"),
			Hint: "if kvctl count --database all shows that it is empty, use kvctl backup restore"}
	}
	formed = &adminv1.InitResponse{
		ClusterId: status.GetClusterId(), Shards: uint32(len(status.GetShards()) - 1), ReplicationFactor: status.GetReplicationFactor(), Resumed: true,
	}
	for _, node := range status.GetNodes() {
		formed.Nodes = append(formed.Nodes, node.GetNode())
	}
	return formed, nil
}
