package control

import (
	"context"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/controller"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/membership/replicas"
	"github.com/ringfort/ringfort/node/status"
	"github.com/ringfort/ringfort/shardmap"
)

// Operations serves the admin calls that change the placement of replicas and leaders.
type Operations struct {
	Self       shardmap.Node
	Controller *controller.Controller
	Cluster    *status.Collector
	Replicas   *replicas.Local
	Client     replicas.Client
	Backups    *backupjob.Job
	Catalog    func() (catalog.Catalog, bool) // the local replica of the system shard, if any
}

// PlacementPlan implements adminv1.AdminServer.
func (o *Operations) PlacementPlan(ctx context.Context, _ *adminv1.PlacementPlanRequest) (*adminv1.PlacementPlanResponse, error) {
	return o.Controller.Plan(ctx)
}

// MoveReplica implements adminv1.AdminServer.
func (o *Operations) MoveReplica(ctx context.Context, req *adminv1.MoveReplicaRequest) (*adminv1.MoveReplicaResponse, error) {
	rec, left, err := o.Controller.Move(ctx, shardmap.ShardID(req.GetShard()), shardmap.NodeID(req.GetFromNode()), shardmap.NodeID(req.GetToNode()))
	if err != nil {
		return nil, err
	}
	return &adminv1.MoveReplicaResponse{Record: wire.RecordToProto(rec), Left: left}, nil
}

// SplitShard implements adminv1.AdminServer.
func (o *Operations) SplitShard(ctx context.Context, req *adminv1.SplitShardRequest) (*adminv1.SplitShardResponse, error) {
	at := shardmap.Slot(min(req.GetAt(), shardmap.Slots))
	rec, child, err := o.Controller.Split(ctx, shardmap.ShardID(req.GetShard()), at, req.GetArcEpoch())
	if err != nil {
		return nil, err
	}
	return &adminv1.SplitShardResponse{Record: wire.RecordToProto(rec), Child: wire.RecordToProto(child)}, nil
}

// MergeShard implements adminv1.AdminServer.
func (o *Operations) MergeShard(ctx context.Context, req *adminv1.MergeShardRequest) (*adminv1.MergeShardResponse, error) {
	rec, err := o.Controller.Merge(ctx, shardmap.ShardID(req.GetShard()), shardmap.ShardID(req.GetRight()), req.GetDryRun())
	if err != nil {
		return nil, err
	}
	return &adminv1.MergeShardResponse{Record: wire.RecordToProto(rec)}, nil
}

// DrainNode implements adminv1.AdminServer.
func (o *Operations) DrainNode(ctx context.Context, req *adminv1.DrainNodeRequest) (*adminv1.DrainNodeResponse, error) {
	return &adminv1.DrainNodeResponse{}, o.Controller.Drain(ctx, shardmap.NodeID(req.GetNode()), !req.GetCancel())
}

// RemoveNode implements adminv1.AdminServer.
func (o *Operations) RemoveNode(ctx context.Context, req *adminv1.RemoveNodeRequest) (*adminv1.RemoveNodeResponse, error) {
	if err := o.Cluster.Confirm(ctx, views.Drained(req.GetNode())); err != nil {
		return nil, err
	}
	return &adminv1.RemoveNodeResponse{}, o.Controller.Remove(ctx, shardmap.NodeID(req.GetNode()), req.GetMayReturn())
}

// RecoverShard implements adminv1.AdminServer.
func (o *Operations) RecoverShard(ctx context.Context, req *adminv1.RecoverShardRequest) (*adminv1.RecoverShardResponse, error) {
	if err := o.Cluster.Confirm(ctx, views.ReachesReplicas(req.GetShard())); err != nil {
		return nil, err
	}
	shard := shardmap.ShardID(req.GetShard())
	resp, err := o.Controller.Recover(ctx, shard, shardmap.ReplicaID(req.GetReplica()), req.GetBy())
	if recovered := err == nil && req.GetReplica() != 0; recovered && shard == shardmap.SystemShard {
		o.Backups.Refresh(ctx)
	}
	return resp, err
}

// RebuildReplica implements adminv1.AdminServer.
func (o *Operations) RebuildReplica(ctx context.Context, req *adminv1.RebuildReplicaRequest) (*adminv1.RebuildReplicaResponse, error) {
	if err := o.Cluster.Confirm(ctx, views.ReachesReplicas(req.GetShard())); err != nil {
		return nil, err
	}
	return o.Controller.Rebuild(ctx, req)
}

// SetReplicationFactor implements adminv1.AdminServer.
func (o *Operations) SetReplicationFactor(ctx context.Context, req *adminv1.SetReplicationFactorRequest) (*adminv1.SetReplicationFactorResponse, error) {
	return o.Controller.SetReplicationFactor(ctx, int(req.GetReplicationFactor()))
}

// Events implements adminv1.AdminServer.
func (o *Operations) Events(_ context.Context, req *adminv1.EventsRequest) (*adminv1.EventsResponse, error) {
	system, err := o.Controller.Lead()
	if local, held := o.Catalog(); held && req.GetLocal() {
		system, err = local, nil
	}
	if err != nil {
		return nil, err
	}
	events, err := registry.Events(system.Scan, req.GetAfter())
	if err != nil {
		return nil, err
	}
	return &adminv1.EventsResponse{Events: events}, nil
}

// TransferLeader implements adminv1.AdminServer.
func (o *Operations) TransferLeader(ctx context.Context, req *adminv1.TransferLeaderRequest,
) (*adminv1.TransferLeaderResponse, error) {
	shard := shardmap.ShardID(req.GetShard())
	if from := shardmap.NodeID(req.GetFromNode()); from != "" {
		return &adminv1.TransferLeaderResponse{}, o.Client.TransferLeader(ctx, from, shard, shardmap.NodeID(req.GetToNode()))
	}
	group, ok := o.Replicas.Group(shard)
	if !ok {
		return nil, kverr.New(kverr.Invalid, "node %s has no replica of shard %d", o.Self.Name, shard)
	}
	if err := group.TransferLeadership(ctx, shardmap.NodeID(req.GetToNode())); err != nil {
		return nil, err
	}
	return &adminv1.TransferLeaderResponse{}, nil
}
