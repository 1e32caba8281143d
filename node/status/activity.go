package status

import (
	"cmp"
	"context"
	"log/slog"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/node/status/shardload"
	"github.com/ringfort/ringfort/node/status/slowlog"
	"github.com/ringfort/ringfort/node/status/traffic"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// ActivityOptions configure an Activity.
type ActivityOptions struct {
	Self     shardmap.Node
	Maps     *maps.Holder
	Store    *raftstore.Store
	KV       *kvserver.Server
	Gate     *access.Gate
	Users    *userlimit.Registry
	SlowLog  *slowlog.Log
	Recorder *traffic.Recorder
	Pool     *peers.Pool
	Clock    clock.Clock
	Logger   *slog.Logger
}

// Activity reports what clients do, on this node or on all. It hides the keys that the caller may
// not read.
type Activity struct {
	o       ActivityOptions
	history *traffic.Replicator
}

// NewActivity returns an Activity. The caller runs it and its recorder.
func NewActivity(o ActivityOptions) *Activity {
	return &Activity{o: o, history: traffic.NewReplicator(o.Recorder, o.Self.Name, historyPeers{o.Maps, o.Pool})}
}

// Run replicates the traffic history until ctx ends.
func (a *Activity) Run(ctx context.Context) { a.history.Run(ctx) }

// ShardLoads implements adminv1.AdminServer.
func (a *Activity) ShardLoads(ctx context.Context, req *adminv1.ShardLoadsRequest) (*adminv1.ShardLoadsResponse, error) {
	if req.GetLocal() {
		store := a.o.Store
		loads, err := shardload.Measure(ctx, store.Groups())
		return &adminv1.ShardLoadsResponse{Shards: loads}, err
	}
	// All nodes have to measure the same interval.
	answers := fanout.Map(fanout.AtOnce, a.o.Maps.Map().Nodes(), func(node shardmap.Node) []*adminv1.ShardLoad {
		admin := a.o.Pool.Admin(node.ID, shardload.Window+peers.StatusTimeout, wire.Unsent)
		resp, err := admin.ShardLoads(ctx, &adminv1.ShardLoadsRequest{Local: true})
		if err != nil { // the cluster status reports nodes that are down
			a.o.Logger.Debug("a node did not report its load", "node", node.Name, "error", err)
		}
		return resp.GetShards()
	})
	return &adminv1.ShardLoadsResponse{Shards: shardload.Merge(slices.Concat(answers...))}, nil
}

// ListClients implements adminv1.ClientsServer.
func (a *Activity) ListClients(ctx context.Context, req *adminv1.ListClientsRequest) (*adminv1.ListClientsResponse, error) {
	resp := &adminv1.ListClientsResponse{Clients: a.o.Users.Usage()}
	for _, usage := range resp.Clients {
		usage.NodeId = string(a.o.Self.ID)
	}
	if !req.GetLocal() {
		var others []*adminv1.ListClientsResponse
		others, resp.Missing = peers.AskAll(ctx, a.o.Pool, a.o.Maps.Others(a.o.Self.ID), adminv1.NewClientsClient, adminv1.ClientsClient.ListClients, &adminv1.ListClientsRequest{Local: true})
		for _, other := range others {
			resp.Clients = append(resp.Clients, other.GetClients()...)
		}
	}
	slices.SortFunc(resp.Clients, func(a, b *adminv1.ClientUsage) int {
		return cmp.Or(cmp.Compare(a.GetUser(), b.GetUser()), cmp.Compare(a.GetNodeName(), b.GetNodeName()))
	})
	return resp, nil
}
