package membership

import (
	"context"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/membership/formation"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// initTimeout bounds an Init whose caller sets no deadline.
const initTimeout = time.Minute

// Init implements adminv1.AdminServer. It returns when the cluster has its map.
func (a *Agent) Init(ctx context.Context, req *adminv1.InitRequest) (*adminv1.InitResponse, error) {
	return a.InitSeeded(ctx, &adminv1.InitSeededRequest{Init: req})
}

// InitSeeded is Init for a cluster that may be formed from a backup.
func (a *Agent) InitSeeded(ctx context.Context, req *adminv1.InitSeededRequest) (*adminv1.InitResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, initTimeout)
	defer cancel()
	return a.form(ctx, formation.Request{
		Shards: int(req.GetInit().GetShards()), ReplicationFactor: int(req.GetInit().GetReplicationFactor()), EnforceAccess: a.o.Identifies,
		Backup: req.GetBackup(), BackupBytes: req.GetBytes(), Copysets: a.o.Copysets,
	})
}

func (a *Agent) form(ctx context.Context, req formation.Request) (*adminv1.InitResponse, error) {
	if a.o.Maps.Map() != nil {
		return nil, initialised(a.o.Dir.ClusterID(), "")
	}
	out, err := formation.Form(ctx, req, formationPeers{a, a.foreignClusters(ctx)}, func() (string, error) {
		return identity.NewClusterID(a.o.Random)
	})
	if err != nil {
		return nil, err
	}
	cluster := out.Plan.GetClusterId()
	if a.o.Dir.ClusterID() != cluster {
		if out.Nothing {
			return nil, initialised(cluster, "; start this node with --join to add it")
		}
	} else if _, err := a.o.Maps.Await(ctx); err != nil {
		return nil, kverr.New(kverr.Unavailable,
			"cluster %s was created, but this node has not received its first shard map yet; retry the command to keep waiting: %w", cluster, err)
	}
	resp := &adminv1.InitResponse{
		ClusterId: cluster, Shards: out.Plan.GetShards(), ReplicationFactor: out.Plan.GetReplicationFactor(),
		Nodes: out.Plan.GetNodes(), Resumed: out.Resumed,
	}
	return resp, nil
}

func initialised(cluster, hint string) error {
	return kverr.New(kverr.Conflict, "the cluster is already initialized (cluster id %s)%s", cluster, hint)
}

// AcceptPlan implements peerv1.PeerServer.
func (a *Agent) AcceptPlan(ctx context.Context, req *peerv1.AcceptPlanRequest) (*peerv1.AcceptPlanResponse, error) {
	held, err := a.member.Accept(ctx, req.GetPlan())
	if err != nil {
		return nil, err
	}
	return &peerv1.AcceptPlanResponse{Held: held}, nil
}

// StoredPlan implements peerv1.PeerServer.
func (a *Agent) StoredPlan(context.Context, *peerv1.StoredPlanRequest) (*peerv1.StoredPlanResponse, error) {
	held := a.member.Held()
	return &peerv1.StoredPlanResponse{
		Plan: held.Plan, Started: held.Cluster != "", NodeId: string(a.o.Self.ID), ClusterId: held.Cluster,
		NewestLevel: uint32(held.NewestLevel),
	}, nil
}

// StartPlan implements peerv1.PeerServer.
func (a *Agent) StartPlan(ctx context.Context, req *peerv1.StartPlanRequest) (*peerv1.StartPlanResponse, error) {
	return &peerv1.StartPlanResponse{}, a.member.Start(ctx, req.GetClusterId())
}

func (a *Agent) planAccepted(plan *peerv1.Plan) {
	a.o.Logger.Info("accepted a cluster formation plan", "cluster", plan.GetClusterId(), "nodes", len(plan.GetNodes()))
	a.o.Addresses.Set(peers.Plan, PlanNodes(plan))
	a.o.Changed.Fire()
}

func (a *Agent) clusterStarted(cluster string) {
	a.o.Logger.Info("this node is a member of a cluster", "cluster", cluster)
	if plan := a.o.Dir.Plan(); plan != nil { // there is no map before the system shard has a leader
		a.o.Network.KeepConnected(peers.IDs(PlanNodes(plan)))
	}
	if err := a.o.Gossip.SetCluster(cluster); err != nil {
		a.o.Logger.Error("could not announce the cluster id through gossip", "error", err)
	}
	a.o.Syncer.Refresh()
	a.o.Changed.Fire()
}

// PlanNodes returns the nodes of an accepted plan, which may be nil.
func PlanNodes(plan *peerv1.Plan) []shardmap.Node {
	var nodes []shardmap.Node
	for _, info := range plan.GetNodes() {
		if node, err := wire.NodeFromProto(info); err == nil { // it was validated when accepted
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// ResumeFormation finishes what a crash interrupted: the replica of the plan's system
// shard was created, and the node died before it had stored that it had started (F1d).
func (a *Agent) ResumeFormation(ctx context.Context) {
	plan := a.o.Dir.Plan()
	if plan == nil || a.o.Dir.ClusterID() != "" {
		return
	}
	if _, born := a.o.Replicas.Group(shardmap.SystemShard); !born {
		return
	}
	if err := a.member.Start(ctx, plan.GetClusterId()); err != nil && ctx.Err() == nil {
		a.o.Logger.Warn("could not resume the interrupted cluster formation", "cluster", plan.GetClusterId(), "error", err)
	}
}

func (a *Agent) planOf(ctx context.Context, id shardmap.NodeID) (held formation.Held, err error) {
	resp, err := a.o.Pool.Peer(id, peers.ChangeTimeout, wire.Unsent).StoredPlan(ctx, &peerv1.StoredPlanRequest{})
	if err == nil && resp.GetNodeId() != string(id) {
		err = kverr.New(kverr.Unavailable, "a different node (%s) responds at its address", shardmap.NodeID(resp.GetNodeId()).Short())
	}
	if err != nil {
		return held, err
	}
	return formation.Held{Plan: resp.GetPlan(), Cluster: resp.GetClusterId(), NewestLevel: int(resp.GetNewestLevel())}, nil
}

// foreignClusters are the clusters that gossip with this node only because it has the
// address that one of their nodes had: nobody told it to join them.
func (a *Agent) foreignClusters(ctx context.Context) map[string]bool {
	found := make(map[string]bool)
	if a.o.Dir.ClusterID() != "" || a.o.Dir.Plan() != nil || !a.o.Seeds.empty() {
		return found
	}
	formationPeers{agent: a}.Live() // notes where they are
	for _, m := range a.o.Gossip.Members() {
		if m.Cluster == "" || found[m.Cluster] {
			continue
		}
		theirs, _, err := maps.Fetch(ctx, a.o.Pool, m.ID, &peerv1.FetchMapRequest{ClusterId: m.Cluster})
		if err != nil {
			a.o.Logger.Debug("could not fetch the shard map from a node of another cluster", "node", m.ID, "error", err)
			continue
		}
		found[m.Cluster] = slices.ContainsFunc(theirs.Nodes(), func(o shardmap.Node) bool {
			return o.Address == a.o.Self.Address && o.ID != a.o.Self.ID
		})
	}
	return found
}

// formationPeers reaches the nodes that may form a cluster, this one among them.
type formationPeers struct {
	agent   *Agent
	foreign map[string]bool // clusters whose nodes do not count
}

var _ formation.Peers = formationPeers{}

// Live implements formation.Peers. The nodes that it returns are called next, so it
// updates the address table itself and does not wait for maps.Syncer.FollowGossip.
func (p formationPeers) Live() []shardmap.Node {
	live := []shardmap.Node{p.agent.o.Self}
	for _, m := range p.agent.o.Gossip.Members() {
		if m.ID != p.agent.o.Self.ID && !p.foreign[m.Cluster] {
			live = append(live, m.Node)
		}
	}
	p.agent.o.Addresses.Set(peers.Gossip, live)
	return live
}

// Held implements formation.Peers.
func (p formationPeers) Held(ctx context.Context, node shardmap.Node) (formation.Held, error) {
	if node.ID == p.agent.o.Self.ID {
		return p.agent.member.Held(), nil
	}
	return p.agent.planOf(ctx, node.ID)
}

// Accept implements formation.Peers.
func (p formationPeers) Accept(ctx context.Context, node shardmap.Node, plan *peerv1.Plan) (*peerv1.Plan, error) {
	if node.ID == p.agent.o.Self.ID {
		return p.agent.member.Accept(ctx, plan)
	}
	resp, err := p.agent.o.Pool.Peer(node.ID, peers.ChangeTimeout, wire.MaybeSent).AcceptPlan(ctx, &peerv1.AcceptPlanRequest{Plan: plan})
	return resp.GetHeld(), err
}

// Start implements formation.Peers.
func (p formationPeers) Start(ctx context.Context, node shardmap.Node, cluster string) error {
	if node.ID == p.agent.o.Self.ID {
		return p.agent.member.Start(ctx, cluster)
	}
	_, err := p.agent.o.Pool.Peer(node.ID, peers.ChangeTimeout, wire.MaybeSent).StartPlan(ctx, &peerv1.StartPlanRequest{ClusterId: cluster})
	return err
}
