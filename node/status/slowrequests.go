package status

import (
	"context"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/node/status/slowlog"
	"github.com/ringfort/ringfort/shardmap"
)

// SlowRequests implements adminv1.AdminServer.
func (a *Activity) SlowRequests(ctx context.Context, req *adminv1.SlowRequestsRequest) (*adminv1.SlowRequestsResponse, error) {
	m := a.o.Maps.Map()
	var resp *adminv1.SlowRequestsResponse
	switch {
	case req.GetLocal():
		resp = a.ownSlowRequests(req.GetLimit())
	case m == nil:
		return nil, wire.StatusFromError(kverr.New(kverr.NotInitialized, "node %s has not joined a cluster yet", a.o.Self.Name))
	default:
		reports := fanout.Map(fanout.Bounded, m.Nodes(), func(node shardmap.Node) *adminv1.SlowRequestsResponse {
			return a.slowRequestsOf(ctx, node, req.GetLimit())
		})
		resp = slowlog.Merge(reports, req.GetLimit())
	}
	resp.ThresholdUs = uint64(a.o.SlowLog.Threshold().Microseconds())
	// Other nodes have shown every key to this one, so it is the one that applies the caller's rights.
	caller := access.From(ctx)
	slowlog.HideKeys(resp.Requests, func(key []byte) bool { return a.o.Gate.MayRead(caller, key) })
	return resp, nil
}

func (a *Activity) ownSlowRequests(limit uint32) *adminv1.SlowRequestsResponse {
	return &adminv1.SlowRequestsResponse{Requests: a.o.SlowLog.Newest(a.o.Self, limit)}
}

// slowRequestsOf returns the report of a node, or one that lists the node as missing.
func (a *Activity) slowRequestsOf(ctx context.Context, node shardmap.Node, limit uint32) *adminv1.SlowRequestsResponse {
	if node.ID == a.o.Self.ID {
		return a.ownSlowRequests(limit)
	}
	req := &adminv1.SlowRequestsRequest{Local: true, Limit: limit}
	report, err := a.o.Pool.Admin(node.ID, peers.StatusTimeout, wire.Unsent).SlowRequests(ctx, req)
	if err == nil {
		return report
	}
	missing := &adminv1.MissingNode{NodeId: string(node.ID), Name: node.Name, Reason: err.Error()}
	return &adminv1.SlowRequestsResponse{Missing: []*adminv1.MissingNode{missing}}
}
