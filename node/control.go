package node

import (
	"context"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/node/catalog"
	"github.com/ringfort/ringfort/node/controller"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// This file connects package controller to the node: what it observes, and the administrative
// calls that it serves.

func (n *Node) newController() *controller.Controller {
	live := func() controller.Settings {
		c := n.settings.Current()
		return controller.Settings{RepairAfter: c.RepairAfter, Balance: c.Balance, SplitBytes: c.SplitBytes, SplitLoad: c.SplitLoad}
	}
	return controller.New(controller.Config{Self: n.self, Settings: live, Clock: n.deps.Clock, Logger: n.log}, n.shards(), observer{n})
}

// systemShard returns the catalog in the local replica of the system shard, if there is one.
func (n *Node) systemShard() (catalog.Catalog, bool) {
	g, ok := n.group(shardmap.SystemShard)
	return catalog.New(systemReplica{g, n}), ok
}

// systemReplica implements catalog.Replica.
type systemReplica struct {
	*raftstore.Group
	n *Node
}

func (r systemReplica) Leads() bool                                  { return r.Status().Ready }
func (r systemReplica) Publish(ctx context.Context, m *shardmap.Map) { r.n.spreadMap(ctx, m) }

// observer implements controller.Observer.
type observer struct{ n *Node }

func (o observer) Catalog() (catalog.Catalog, bool) { return o.n.systemShard() }
func (o observer) Map() *shardmap.Map               { return o.n.maps.Map() }
func (o observer) AccessVersion() uint64            { return o.n.access.Held().GetVersion() }

func (o observer) Changed() (leadership, shardMap <-chan struct{}) {
	return o.n.changed.next(), o.n.maps.changed.next()
}

func (o observer) Status(ctx context.Context) *adminv1.ClusterStatusResponse {
	return o.n.clusterStatus(ctx)
}

func (o observer) Combine(ctx context.Context, own *adminv1.ClusterStatusResponse) *adminv1.ClusterStatusResponse {
	return peerViews{o.n, own}.combine(ctx)
}

// checkLinks is called by the store, which starts before gossip does.
func (o observer) checkLinks() raftstore.LinkCheck {
	select {
	case <-o.n.started:
		return controller.CheckLinks(o.Map(), o.Status(context.Background()))
	default:
		return raftstore.NoBrokenLinks
	}
}

func (o observer) Alive() (alive []shardmap.NodeID) {
	for _, m := range o.n.gossip.Members() {
		alive = append(alive, m.ID)
	}
	return alive
}

func (o observer) Suspects(shard shardmap.ShardID) []string {
	return o.n.verifications.latest()[shard].GetSuspectNodes()
}

// PlacementPlan implements adminv1.AdminServer.
func (s adminService) PlacementPlan(ctx context.Context, _ *adminv1.PlacementPlanRequest) (*adminv1.PlacementPlanResponse, error) {
	return s.n.controller.Plan(ctx)
}

// MoveReplica implements adminv1.AdminServer.
func (s adminService) MoveReplica(ctx context.Context, req *adminv1.MoveReplicaRequest) (*adminv1.MoveReplicaResponse, error) {
	rec, left, err := s.n.controller.Move(ctx, shardmap.ShardID(req.GetShard()), shardmap.NodeID(req.GetFromNode()), shardmap.NodeID(req.GetToNode()))
	if err != nil {
		return nil, err
	}
	return &adminv1.MoveReplicaResponse{Record: wire.RecordToProto(rec), Left: left}, nil
}

// SplitShard implements adminv1.AdminServer.
func (s adminService) SplitShard(ctx context.Context, req *adminv1.SplitShardRequest) (*adminv1.SplitShardResponse, error) {
	at := shardmap.Slot(min(req.GetAt(), shardmap.Slots))
	rec, child, err := s.n.controller.Split(ctx, shardmap.ShardID(req.GetShard()), at, req.GetArcEpoch())
	if err != nil {
		return nil, err
	}
	return &adminv1.SplitShardResponse{Record: wire.RecordToProto(rec), Child: wire.RecordToProto(child)}, nil
}

// MergeShard implements adminv1.AdminServer.
func (s adminService) MergeShard(ctx context.Context, req *adminv1.MergeShardRequest) (*adminv1.MergeShardResponse, error) {
	rec, err := s.n.controller.Merge(ctx, shardmap.ShardID(req.GetShard()), shardmap.ShardID(req.GetRight()), req.GetDryRun())
	if err != nil {
		return nil, err
	}
	return &adminv1.MergeShardResponse{Record: wire.RecordToProto(rec)}, nil
}

// DrainNode implements adminv1.AdminServer.
func (s adminService) DrainNode(ctx context.Context, req *adminv1.DrainNodeRequest) (*adminv1.DrainNodeResponse, error) {
	return &adminv1.DrainNodeResponse{}, s.n.controller.Drain(ctx, shardmap.NodeID(req.GetNode()), !req.GetCancel())
}

// RemoveNode implements adminv1.AdminServer.
func (s adminService) RemoveNode(ctx context.Context, req *adminv1.RemoveNodeRequest) (*adminv1.RemoveNodeResponse, error) {
	if err := s.confirm(ctx, views.Drained(req.GetNode())); err != nil {
		return nil, err
	}
	return &adminv1.RemoveNodeResponse{}, s.n.controller.Remove(ctx, shardmap.NodeID(req.GetNode()), req.GetMayReturn())
}

// RecoverShard implements adminv1.AdminServer.
func (s adminService) RecoverShard(ctx context.Context, req *adminv1.RecoverShardRequest) (*adminv1.RecoverShardResponse, error) {
	if err := s.confirm(ctx, views.ReachesReplicas(req.GetShard())); err != nil {
		return nil, err
	}
	shard := shardmap.ShardID(req.GetShard())
	resp, err := s.n.controller.Recover(ctx, shard, shardmap.ReplicaID(req.GetReplica()), req.GetBy())
	if recovered := err == nil && req.GetReplica() != 0; recovered && shard == shardmap.SystemShard {
		s.n.backups.Refresh(ctx)
	}
	return resp, err
}

// RebuildReplica implements adminv1.AdminServer.
func (s adminService) RebuildReplica(ctx context.Context, req *adminv1.RebuildReplicaRequest) (*adminv1.RebuildReplicaResponse, error) {
	if err := s.confirm(ctx, views.ReachesReplicas(req.GetShard())); err != nil {
		return nil, err
	}
	return s.n.controller.Rebuild(ctx, req)
}

// SetReplicationFactor implements adminv1.AdminServer.
func (s adminService) SetReplicationFactor(ctx context.Context, req *adminv1.SetReplicationFactorRequest) (*adminv1.SetReplicationFactorResponse, error) {
	return s.n.controller.SetReplicationFactor(ctx, int(req.GetReplicationFactor()))
}

// Events implements adminv1.AdminServer.
func (s adminService) Events(_ context.Context, req *adminv1.EventsRequest) (*adminv1.EventsResponse, error) {
	system, err := s.n.controller.Lead()
	if local, held := s.n.systemShard(); held && req.GetLocal() {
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
