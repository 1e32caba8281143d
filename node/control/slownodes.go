package control

import (
	"context"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/control/slownode"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// ShareSlowMark implements controller.Observer. A node that misses a mark gets that of the next pass.
func (o *Observer) ShareSlowMark(ctx context.Context, mark *adminv1.SlowMark, others []shardmap.Node) {
	o.SlowNodes.Offer(mark, time.Now())
	peers.AskAll(ctx, o.Cluster.Pool, others, peerv1.NewSlowNodesClient, peerv1.SlowNodesClient.OfferSlowMark, &peerv1.OfferSlowMarkRequest{Mark: mark})
}

// SlowNodeService receives what another node's controller shares.
type SlowNodeService struct {
	peerv1.UnsafeSlowNodesServer
	Board *slownode.Board
}

// OfferSlowMark implements peerv1.SlowNodesServer.
func (s SlowNodeService) OfferSlowMark(_ context.Context, req *peerv1.OfferSlowMarkRequest) (*peerv1.OfferSlowMarkResponse, error) {
	s.Board.Offer(req.GetMark(), time.Now())
	return &peerv1.OfferSlowMarkResponse{}, nil
}
