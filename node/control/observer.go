package control

import (
	"context"
	"sync"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/controller"
	"github.com/ringfort/ringfort/node/control/recovery"
	"github.com/ringfort/ringfort/node/control/slownode"
	"github.com/ringfort/ringfort/node/jobs/verification"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/node/status"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// Observer implements controller.Observer.
type Observer struct {
	Maps          *maps.Holder
	Gate          *access.Gate
	Cluster       *status.Collector
	Verifications *verification.Results
	Leadership    *wake.Broadcast // of the system shard
	SystemShard   func() (catalog.Catalog, bool)
	Members       func() []gossip.Member // the live nodes
	SlowNodes     *slownode.Board
}

// Catalog implements controller.Observer.
func (o *Observer) Catalog() (catalog.Catalog, bool) { return o.SystemShard() }

// Map implements controller.Observer.
func (o *Observer) Map() *shardmap.Map { return o.Maps.Map() }

// NewestCopies implements controller.Observer. A node that does not answer counts as lost.
func (o *Observer) NewestCopies(ctx context.Context) catalog.Copies {
	newest := catalog.Copies{Map: o.Map(), Access: o.Gate.Held()}
	req := &peerv1.FetchMapRequest{ClusterId: newest.Map.ClusterID(), HaveEpoch: newest.Map.Epoch(), HaveAccess: newest.Access.GetVersion()}
	var mu sync.Mutex
	fanout.Each(fanout.AtOnce, newest.Map.Nodes(), func(_ int, node shardmap.Node) {
		m, table, err := maps.Fetch(ctx, o.Cluster.Pool, node.ID, req)
		if err != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		if m != nil && recovery.Supersedes(m, newest.Map) {
			newest.Map = m
		}
		if table.GetVersion() > newest.Access.GetVersion() {
			newest.Access = table
		}
	})
	return newest
}

// Changed implements controller.Observer.
func (o *Observer) Changed() (leadership, shardMap <-chan struct{}) {
	return o.Leadership.Next(), o.Maps.Changed()
}

// Status implements controller.Observer.
func (o *Observer) Status(ctx context.Context) *adminv1.ClusterStatusResponse {
	return o.Cluster.Status(ctx)
}

// Combine implements controller.Observer.
func (o *Observer) Combine(ctx context.Context, own *adminv1.ClusterStatusResponse) *adminv1.ClusterStatusResponse {
	return o.Cluster.Combine(ctx, own)
}

// SampleRequests implements controller.Observer.
func (o *Observer) SampleRequests(ctx context.Context, nodes []shardmap.Node) (samples []*adminv1.RequestSample) {
	request := &adminv1.TrafficRequest{Local: true, Sample: true}
	answers, _ := peers.AskAll(ctx, o.Cluster.Pool, nodes, adminv1.NewAdminClient, adminv1.AdminClient.Traffic, request)
	for _, answer := range answers {
		if answer.GetSample() != nil {
			samples = append(samples, answer.GetSample())
		}
	}
	return samples
}

// CheckLinks implements raftstore.Options.CheckLinks.
func (o *Observer) CheckLinks() raftstore.LinkCheck {
	return controller.CheckLinks(o.Map(), o.Status(context.Background()))
}

// Alive implements controller.Observer.
func (o *Observer) Alive() (alive []shardmap.NodeID) {
	for _, m := range o.Members() {
		alive = append(alive, m.ID)
	}
	return alive
}

// Suspects implements controller.Observer.
func (o *Observer) Suspects(shard shardmap.ShardID) []string {
	return o.Verifications.Latest()[shard].GetSuspectNodes()
}
