package transport

import (
	"context"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/shardmap"
)

// HeadroomService returns the service that the owner registers beside SnapshotService.
func (n *Network) HeadroomService() peerv1.HeadroomServer { return headroomService{net: n} }

type headroomService struct {
	peerv1.UnimplementedHeadroomServer
	net *Network
}

// Measure implements peerv1.HeadroomServer.
func (s headroomService) Measure(_ context.Context, r *peerv1.HeadroomRequest) (*peerv1.HeadroomResponse, error) {
	host, err := snapshotService{net: s.net}.hostFor(r.GetHello())
	if err != nil {
		return nil, wire.StatusFromError(err)
	}
	return host.Headroom(), nil
}

// AskHeadroom asks a peer what it can spare. The question shares its connection with the heartbeats,
// and fails long before a delay on that connection could cause an election.
func (n *Network) AskHeadroom(ctx context.Context, node shardmap.NodeID) (*peerv1.HeadroomResponse, error) {
	hello, err := n.hello(node, peerv1.Lane_LANE_BULK)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, n.heartbeatTimeout()/4)
	defer cancel()
	conn, err := n.opts.Dial(ctx, node)
	if err != nil {
		return nil, err
	}
	answer, err := peerv1.NewHeadroomClient(conn).Measure(ctx, &peerv1.HeadroomRequest{Hello: hello})
	return answer, wire.ErrorFromStatus(err, wire.Unsent)
}
