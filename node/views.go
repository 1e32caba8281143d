package node

import (
	"context"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file connects package views to the node, whose peers may reach nodes that it cannot.

// peerViews gives access to the views of the peers that have responded to this node.
type peerViews struct {
	n   *Node
	own *adminv1.ClusterStatusResponse
}

func (p peerViews) view() views.View { return views.View{Observer: string(p.n.self.ID), Status: p.own} }

func (p peerViews) combine(ctx context.Context) *adminv1.ClusterStatusResponse {
	return views.Network{Dial: p.dial}.Combine(ctx, p.view())
}

// confirm refuses a destructive call whose premise a peer contradicts. kvctl checks more, but the
// caller may be an older kvctl or another program.
func (s adminService) confirm(ctx context.Context, premise views.Premise) error {
	p := peerViews{s.n, s.n.clusterStatus(ctx)}
	return views.Network{Dial: p.dial}.Confirm(ctx, p.view(), premise)
}

func (p peerViews) dial(ctx context.Context, node *kvv1.NodeInfo) (views.Contact, error) {
	if !slices.ContainsFunc(p.own.GetNodes(), func(n *adminv1.NodeSummary) bool { return n.GetNode().GetId() == node.GetId() && n.GetReachable() }) {
		return views.Contact{}, kverr.New(kverr.Unavailable, "node %s has just failed to respond", node.GetName())
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	conn, release, err := p.n.pool.Fresh(ctx, shardmap.NodeID(node.GetId()))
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

// consoleService is the admin service of the console, which cannot contact other nodes as kvctl does.
type consoleService struct{ adminService }

// ClusterStatus implements adminv1.AdminServer with the combined views of this node and its peers.
func (s consoleService) ClusterStatus(ctx context.Context, req *adminv1.ClusterStatusRequest) (*adminv1.ClusterStatusResponse, error) {
	own, err := s.adminService.ClusterStatus(ctx, req)
	if err != nil {
		return nil, err
	}
	return peerViews{s.n, own}.combine(ctx), nil
}
