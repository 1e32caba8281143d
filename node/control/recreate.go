package control

import (
	"context"
	"fmt"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/seedmark"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/controller"
	"github.com/ringfort/ringfort/node/control/recovery"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/membership/replicas"
	"github.com/ringfort/ringfort/node/status"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// Recreator recreates lost shards, and tells other nodes what this one still has.
type Recreator struct {
	Self       shardmap.Node
	Identifies bool // every client needs a certificate or a token
	Dir        *identity.Dir
	Maps       *maps.Holder
	Syncer     *maps.Syncer
	Stored     func(context.Context) ([]raftstore.StoredReplica, error)
	Replicas   *replicas.Service
	Client     replicas.Client
	Gate       *access.Gate
	Controller *controller.Controller
	Cluster    *status.Collector
	Backups    *backupjob.Job
	Members    func() []gossip.Member // the live nodes
	Clock      clock.Clock
}

// RecreateShard implements adminv1.AdminServer.
func (r *Recreator) RecreateShard(ctx context.Context, pb *adminv1.RecreateShardRequest) (*adminv1.RecreateShardResponse, error) {
	if err := r.Dir.CheckCluster(r.Dir.ClusterID()); err != nil {
		return nil, err
	}
	if err := r.Cluster.Confirm(ctx, views.ReachesAll); err != nil {
		return nil, err
	}
	req := recovery.Request{
		Shard: shardmap.ShardID(pb.GetShard()), Confirm: pb.GetConfirm(), DiscardReplicas: pb.GetDiscardReplicas(), MinVersion: pb.GetMinVersion(),
		Restoring: pb.GetRestoring(),
	}
	recreate := r.dataShard
	if req.Shard == shardmap.SystemShard {
		recreate = r.systemShard
	}
	out, err := recreate(ctx, req)
	if system, here := r.Replicas.Catalog(); here && out.NewShard != 0 && !out.AlreadyDone {
		detail := fmt.Sprintf("slots %d-%d are empty and belong to shard %d", out.Slots.From, out.Slots.To-1, out.NewShard)
		if req.Shard == shardmap.SystemShard {
			detail = "rebuilt from the surviving nodes"
		}
		r.Controller.RecordEvent(ctx, system, &adminv1.Event{Kind: catalog.EventRecreated, Shard: pb.GetShard(), Node: string(out.Node.ID), Detail: detail + ", by " + pb.GetBy()})
	}
	if err != nil {
		return nil, err
	}
	return out.ToProto(), nil
}

func (r *Recreator) dataShard(ctx context.Context, req recovery.Request) (out recovery.Outcome, err error) {
	if seedmark.Is(r.Maps.Map().Restoring()) { // the empty shard would pass for a seeded one (SD4)
		return out, kverr.New(kverr.Conflict, "the cluster is still being formed from a backup: repeat kvctl cluster init --from, or %s", seedmark.StartOver)
	}
	system, unlock, err := r.Controller.Lock(ctx)
	if err != nil {
		return out, err
	}
	defer unlock()
	return recovery.RecreateData(ctx, r.survivors(), system, req)
}

func (r *Recreator) systemShard(ctx context.Context, req recovery.Request) (out recovery.Outcome, err error) {
	resume, err := r.Controller.Pause(ctx) // a concurrent request will find the new replica
	if err != nil {
		return out, err
	}
	defer resume()
	survey, err := recovery.TakeSurvey(ctx, r.survivors(), r.Maps.Map())
	if err != nil {
		return out, err
	}
	plan, err := recovery.PlanSystem(survey, req)
	if err != nil || !req.Confirm {
		return plan.Outcome, err
	}
	if plan.Node.ID != r.Self.ID {
		return out, kverr.New(kverr.Conflict, "the system shard must be rebuilt by node %s, not by %s: retry the command", plan.Node.Name, r.Self.Name)
	}
	if err := r.Replicas.Seed(ctx, plan.Map, plan.Record, plan.Seed); err != nil {
		return out, err
	}
	r.Syncer.Spread(ctx, plan.Map)
	r.Backups.Refresh(ctx)
	plan.NewShard = shardmap.SystemShard
	return plan.Outcome, nil
}

// Inventory implements peerv1.PeerServer.
func (r *Recreator) Inventory(ctx context.Context, req *peerv1.InventoryRequest) (*peerv1.InventoryResponse, error) {
	if err := r.Dir.CheckCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	replicas, err := r.Stored(ctx)
	if err != nil {
		return nil, err
	}
	return recovery.Inventory{
		Node: r.Self, Map: r.Maps.Map(), Access: r.Gate.Held(), Authenticates: r.Identifies,
		WallMicros: r.Clock.WallMicros(), Replicas: replicas, BackupJob: r.Backups.Held(),
	}.ToProto(), nil
}

// survivors implements recovery.Cluster.
type survivors struct {
	replicas.Client
	self    shardmap.Node
	members func() []gossip.Member
}

func (r *Recreator) survivors() survivors { return survivors{r.Client, r.Self, r.Members} }

// Alive implements recovery.Nodes.
func (s survivors) Alive() []shardmap.Node {
	alive := []shardmap.Node{s.self}
	for _, m := range s.members() {
		if m.Cluster == s.Dir.ClusterID() {
			alive = append(alive, m.Node)
		}
	}
	return alive
}
