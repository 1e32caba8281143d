package status

import (
	"context"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// Combine adds to this node's view of the cluster what its peers know about the nodes that it cannot reach.
func (c *Collector) Combine(ctx context.Context, own *adminv1.ClusterStatusResponse) *adminv1.ClusterStatusResponse {
	p := peerViews{c.Self.ID, c.Pool, own}
	return views.Network{Dial: p.dial}.Combine(ctx, p.view())
}

// Confirm refuses a destructive call whose premise a peer contradicts. kvctl checks more, but the
// caller may be another program.
func (c *Collector) Confirm(ctx context.Context, premise views.Premise) error {
	p := peerViews{c.Self.ID, c.Pool, c.Status(ctx)}
	return views.Network{Dial: p.dial}.Confirm(ctx, p.view(), premise)
}

// peerViews gives access to the views of the peers that have responded to this node.
type peerViews struct {
	self shardmap.NodeID
	pool *peers.Pool
	own  *adminv1.ClusterStatusResponse
}

func (p peerViews) view() views.View { return views.View{Observer: string(p.self), Status: p.own} }

func (p peerViews) dial(ctx context.Context, node *kvv1.NodeInfo) (views.Contact, error) {
	if !slices.ContainsFunc(p.own.GetNodes(), func(n *adminv1.NodeSummary) bool { return n.GetNode().GetId() == node.GetId() && n.GetReachable() }) {
		return views.Contact{}, kverr.New(kverr.Unavailable, "node %s has just failed to respond", node.GetName())
	}
	ctx, cancel := context.WithTimeout(ctx, peers.StatusTimeout)
	defer cancel()
	conn, release, err := p.pool.Fresh(ctx, shardmap.NodeID(node.GetId()))
	if err != nil {
		return views.Contact{}, err
	}
	admin := adminv1.NewAdminClient(conn)
	status, err := admin.NodeStatus(ctx, &adminv1.NodeStatusRequest{})
	if err != nil {
		release()
		return views.Contact{}, err
	}
	return views.Contact{Status: status, Admin: admin, Close: release}, nil
}
