package node

import (
	"context"
	"fmt"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/catalog"
	"github.com/ringfort/ringfort/node/controller"
	"github.com/ringfort/ringfort/node/recovery"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file connects package recovery to the node's services, peers and store.

// RecreateShard implements adminv1.AdminServer.
func (s adminService) RecreateShard(ctx context.Context, pb *adminv1.RecreateShardRequest) (*adminv1.RecreateShardResponse, error) {
	if err := s.n.sameCluster(s.n.clusterID()); err != nil {
		return nil, err
	}
	if err := s.confirm(ctx, views.ReachesAll); err != nil {
		return nil, err
	}
	req := recovery.Request{
		Shard: shardmap.ShardID(pb.GetShard()), Confirm: pb.GetConfirm(), DiscardReplicas: pb.GetDiscardReplicas(), MinVersion: pb.GetMinVersion(),
	}
	recreate := recreator{s.n}.dataShard
	if req.Shard == shardmap.SystemShard {
		recreate = recreator{s.n}.systemShard
	}
	out, err := recreate(ctx, req)
	if system, here := s.n.systemShard(); here && out.NewShard != 0 && !out.AlreadyDone {
		detail := fmt.Sprintf("slots %d-%d are empty and belong to shard %d", out.Slots.From, out.Slots.To-1, out.NewShard)
		if req.Shard == shardmap.SystemShard {
			detail = "rebuilt from the surviving nodes"
		}
		s.n.controller.RecordEvent(ctx, system, &adminv1.Event{Kind: catalog.EventRecreated, Shard: pb.GetShard(), Node: string(out.Node.ID), Detail: detail + ", by " + pb.GetBy()})
	}
	if err != nil {
		return nil, err
	}
	return out.ToProto(), nil
}

// recreator recreates lost shards. It implements recovery.Cluster.
type recreator struct{ n *Node }

func (r recreator) dataShard(ctx context.Context, req recovery.Request) (out recovery.Outcome, err error) {
	if err := feature.Recreation.Require(r.n.maps.Map().Level()); err != nil {
		return out, err
	}
	system, unlock, err := r.n.controller.Lock(ctx)
	if err != nil {
		return out, err
	}
	defer unlock()
	return recovery.RecreateData(ctx, r, system, req)
}

func (r recreator) systemShard(ctx context.Context, req recovery.Request) (out recovery.Outcome, err error) {
	resume, err := r.n.controller.Pause(ctx) // a concurrent request will find the new replica
	if err != nil {
		return out, err
	}
	defer resume()
	survey, err := recovery.TakeSurvey(ctx, r, r.n.maps.Map())
	if err != nil {
		return out, err
	}
	plan, err := recovery.PlanSystem(survey, req)
	if err != nil || !req.Confirm {
		return plan.Outcome, err
	}
	if plan.Node.ID != r.n.self.ID {
		return out, kverr.New(kverr.Conflict, "the system shard must be rebuilt by node %s, not by %s: retry the command", plan.Node.Name, r.n.self.Name)
	}
	if err := r.seedHere(ctx, plan.Map, plan.Record, plan.Seed); err != nil {
		return out, err
	}
	r.n.spreadMap(ctx, plan.Map)
	r.n.backups.Refresh(ctx)
	plan.NewShard = shardmap.SystemShard
	return plan.Outcome, nil
}

// seedHere creates the first replica of a recreated shard in place of those that m fences.
func (r recreator) seedHere(ctx context.Context, m *shardmap.Map, rec shardmap.Record, seed state.Seed) error {
	r.n.log.Warn("creating the first replica of a recreated shard", "shard", rec.Shard, "slots", rec.Arc, "version", seed.Version)
	store := r.n.store.Load()
	if err := recovery.Enforce(ctx, store, m, rec.Arc); err != nil {
		return err
	}
	defer wake.Up(r.n.applied)    // the seed may contain a map
	defer r.n.maps.changed.fire() // the replica is no longer missing
	return store.Seed(ctx, rec, seed)
}

// fenceInterval is the time between two checks while the map has fences.
const fenceInterval = 5 * time.Second

// enforceFences stops and sets aside the replicas of shards that were recreated without them.
func (r recreator) enforceFences(ctx context.Context) {
	for {
		changed, m := r.n.maps.changed.next(), r.n.maps.Map()
		if err := recovery.Enforce(ctx, r.n.store.Load(), m, shardmap.Arc{}); err != nil && ctx.Err() == nil {
			r.n.log.Warn("could not set aside the old replica of a recreated shard", "error", err)
		}
		var again <-chan time.Time
		if len(m.Fences()) > 0 { // a replica that catches up with a split may create a fenced one
			again = time.After(fenceInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-again:
		}
	}
}

// accepts implements transport.Options.Accepts.
func (r recreator) accepts(shard uint64, sender shardmap.ReplicaID) bool {
	g, runs := r.n.group(shardmap.ShardID(shard))
	return !runs || recovery.Accepts(r.n.maps.Map(), g.Record(), sender)
}

// Alive implements recovery.Nodes.
func (r recreator) Alive() []shardmap.Node {
	alive := []shardmap.Node{r.n.self}
	for _, m := range r.n.gossip.Members() {
		if m.Cluster == r.n.clusterID() {
			alive = append(alive, m.Node)
		}
	}
	return alive
}

// inventoryTimeout is how long a node may take to list its replicas.
const inventoryTimeout = 5 * time.Second

// Inventory implements recovery.Nodes.
func (r recreator) Inventory(ctx context.Context, node shardmap.NodeID) (recovery.Inventory, error) {
	resp, err := r.n.pool.Peer(node, inventoryTimeout, wire.Unsent).Inventory(ctx, &peerv1.InventoryRequest{ClusterId: r.n.clusterID()})
	if err != nil {
		return recovery.Inventory{}, err
	}
	return recovery.InventoryFromProto(resp)
}

// Seed implements recovery.Cluster.
func (r recreator) Seed(ctx context.Context, rec shardmap.Record, version uint64) error {
	// The map already names the replica, so continue even if the operator has disconnected.
	_, err := r.n.pool.Peer(rec.Replicas[0].Node, controller.StepTimeout, wire.MaybeSent).SeedReplica(context.WithoutCancel(ctx),
		&peerv1.SeedReplicaRequest{ClusterId: r.n.clusterID(), Shard: uint64(rec.Shard), Version: version})
	return err
}

// Inventory implements peerv1.PeerServer.
func (s peerService) Inventory(ctx context.Context, req *peerv1.InventoryRequest) (*peerv1.InventoryResponse, error) {
	n := s.n
	if err := n.sameCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	replicas, err := n.store.Load().Inventory(ctx)
	if err != nil {
		return nil, err
	}
	return recovery.Inventory{
		Node: n.self, Map: n.maps.Map(), Access: n.access.Held(), Authenticates: n.identifies(),
		NewestLevel: n.newestLevel(), WallMicros: n.deps.Clock.WallMicros(), Replicas: replicas, BackupJob: n.backups.Held(),
	}.ToProto(), nil
}

// SeedReplica implements peerv1.PeerServer.
func (s peerService) SeedReplica(ctx context.Context, req *peerv1.SeedReplicaRequest) (*peerv1.SeedReplicaResponse, error) {
	if err := s.n.sameCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	shard := shardmap.ShardID(req.GetShard())
	if _, known := s.n.maps.Map().Shard(shard); !known {
		s.n.fetchFromSystemShard(ctx, "")
	}
	m := s.n.maps.Map()
	rec, known := m.Shard(shard)
	if !known || shard == shardmap.SystemShard {
		return nil, kverr.New(kverr.Conflict, "the shard map of node %s has no data shard %d", s.n.self.Name, shard)
	}
	return &peerv1.SeedReplicaResponse{}, recreator{s.n}.seedHere(ctx, m, rec, state.Seed{Version: req.GetVersion()})
}
