package peers

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/linkhealth"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// echoBytes exceeds a jumbo frame, so the message needs packets of the largest size.
	echoBytes = 16 << 10
	// echoTimeout is how long the small message may take. The large one also gets slowFactor times what the
	// small one took, so that a congested link is not taken for one that drops packets.
	echoTimeout = 3 * time.Second
	slowFactor  = 20
)

// TestEcho sends a small and a large message to a node. It uses a connection of its own, because a
// packet that can never pass would block everything behind it.
func (p *Pool) TestEcho(ctx context.Context, id shardmap.NodeID) linkhealth.Echo {
	node, known := p.options.Addresses.Find(id)
	if !known {
		return linkhealth.Echo{}
	}
	conn, release, err := p.once(node.Address, new(attempt))
	if err != nil {
		return linkhealth.Echo{}
	}
	defer release()
	returns := func(size int, timeout time.Duration) bool {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		_, err := peerv1.NewLinksClient(conn).Echo(ctx, &peerv1.EchoRequest{Payload: make([]byte, size)})
		// Any other error is a response.
		return status.Code(err) != codes.Unavailable && status.Code(err) != codes.DeadlineExceeded
	}
	dialed := time.Now()
	if !returns(0, echoTimeout) {
		return linkhealth.Echo{}
	}
	began := time.Now()
	lost := !returns(echoBytes, echoTimeout+slowFactor*began.Sub(dialed))
	return linkhealth.Echo{Reached: true, Lost: lost, Took: time.Since(began)}
}

// EchoService answers the echo tests of other nodes.
type EchoService struct{ peerv1.UnsafeLinksServer }

// Echo implements peerv1.LinksServer.
func (EchoService) Echo(_ context.Context, req *peerv1.EchoRequest) (*peerv1.EchoResponse, error) {
	return &peerv1.EchoResponse{Payload: req.GetPayload()}, nil
}
