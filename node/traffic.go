package node

import (
	"context"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/status/traffic"
	"github.com/ringfort/ringfort/shardmap"
)

// Traffic implements adminv1.AdminServer.
func (s adminService) Traffic(ctx context.Context, req *adminv1.TrafficRequest) (*adminv1.TrafficResponse, error) {
	var resp *adminv1.TrafficResponse
	if req.GetLocal() {
		resp = s.n.traffic.Traffic(s.n.maps.Map(), req.GetLimit())
	} else {
		// The limit applies to the sums, so each node reports as much as it can.
		local := &adminv1.TrafficRequest{Local: true, Limit: traffic.MaxLimit}
		others, missing := askOthers(ctx, s.n, adminv1.NewAdminClient, adminv1.AdminClient.Traffic, local)
		resp = traffic.MergeTraffic(append(others, s.n.traffic.Traffic(s.n.maps.Map(), traffic.MaxLimit)), req.GetLimit())
		resp.Missing = missing
	}
	for _, hot := range resp.Keys {
		if !s.n.access.MayRead(access.From(ctx), hot.Key) {
			hot.Key = nil
		}
	}
	return resp, nil
}

// History implements adminv1.AdminServer.
func (s adminService) History(ctx context.Context, req *adminv1.HistoryRequest) (*adminv1.HistoryResponse, error) {
	if req.GetLocal() {
		return s.n.history.Local(req), nil
	}
	local := &adminv1.HistoryRequest{Local: true, SpanUs: req.GetSpanUs()}
	own := s.n.history.Local(local)
	others, missing := askOthers(ctx, s.n, adminv1.NewAdminClient, adminv1.AdminClient.History, local)
	return s.n.history.Merge(ctx, append([]*adminv1.HistoryResponse{own}, others...), missing, req.GetSpanUs())
}

// historyPeers implements traffic.Cluster.
type historyPeers struct{ n *Node }

func (p historyPeers) Nodes() []shardmap.Node { return p.n.maps.Map().Nodes() }

func (p historyPeers) History(ctx context.Context, id shardmap.NodeID, req *adminv1.HistoryRequest) (*adminv1.HistoryResponse, error) {
	return p.n.pool.Admin(id, statusTimeout, wire.Unsent).History(ctx, req)
}

// askOthers calls a method on all other nodes of the cluster at once, so that it takes at most
// statusTimeout however many of them are down.
func askOthers[Client, Request, Response any](ctx context.Context, n *Node, newClient func(grpc.ClientConnInterface) Client,
	method func(Client, context.Context, *Request, ...grpc.CallOption) (*Response, error), req *Request,
) (answers []*Response, missing []*adminv1.MissingNode) {
	nodes := n.otherNodes()
	responses, errs := fanout.Try(fanout.AtOnce, nodes, func(node shardmap.Node) (*Response, error) {
		return method(newClient(n.pool.To(node.ID, statusTimeout, wire.Unsent)), ctx, req)
	})
	for i, node := range nodes {
		if errs[i] != nil {
			missing = append(missing, &adminv1.MissingNode{NodeId: string(node.ID), Name: node.Name, Reason: whyMissing(errs[i])})
		} else {
			answers = append(answers, responses[i])
		}
	}
	return answers, missing
}

func whyMissing(err error) string {
	switch kverr.KindOf(err) {
	case kverr.Format:
		return "it runs an older version that does not support this request"
	case kverr.Deadline:
		return "no response within " + statusTimeout.String()
	}
	return err.Error()
}
