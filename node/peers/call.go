package peers

import (
	"context"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// Caller takes the place of a connection in a generated gRPC client. For each unary call, it
// connects, applies a timeout and gives the error a kind.
type Caller struct {
	connect func(context.Context) (conn *grpc.ClientConn, release func(), err error)
	timeout time.Duration
	sent    wire.Sent
}

// To returns a caller for a node, which it reaches even if the node has only just come back. If it
// cannot connect, nothing is sent and the error is of kind Unavailable. Pass wire.MaybeSent for
// calls that change something, so that a lost response is of kind OutcomeUnknown.
func (p *Pool) To(id shardmap.NodeID, timeout time.Duration, sent wire.Sent) Caller {
	connect := func(ctx context.Context) (*grpc.ClientConn, func(), error) { return p.Fresh(ctx, id) }
	return Caller{connect: connect, timeout: timeout, sent: sent}
}

// ToAddress returns a caller for an address whose node is not known, such as a seed's. Each call has
// its own connection, and a failure to connect counts as a lost response.
func (p *Pool) ToAddress(address string, timeout time.Duration, sent wire.Sent) Caller {
	connect := func(context.Context) (*grpc.ClientConn, func(), error) { return p.once(address, new(attempt)) }
	return Caller{connect: connect, timeout: timeout, sent: sent}
}

// Peer returns a node's peer service, which is called as [Pool.To] describes.
func (p *Pool) Peer(id shardmap.NodeID, timeout time.Duration, sent wire.Sent) peerv1.PeerClient {
	return peerv1.NewPeerClient(p.To(id, timeout, sent))
}

// Admin is Peer for the admin service.
func (p *Pool) Admin(id shardmap.NodeID, timeout time.Duration, sent wire.Sent) adminv1.AdminClient {
	return adminv1.NewAdminClient(p.To(id, timeout, sent))
}

// Call is Invoke, and also reports whether the request may have left this node.
func (c Caller) Call(ctx context.Context, method string, req, reply any, opts ...grpc.CallOption) (wire.Sent, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	conn, release, err := c.connect(ctx)
	if err != nil {
		return wire.Unsent, err
	}
	defer release()
	err = conn.Invoke(ctx, method, req, reply, opts...)
	return wire.MaybeSent, wire.ErrorFromStatus(err, c.sent)
}

// Invoke implements grpc.ClientConnInterface.
func (c Caller) Invoke(ctx context.Context, method string, req, reply any, opts ...grpc.CallOption) error {
	_, err := c.Call(ctx, method, req, reply, opts...)
	return err
}

// NewStream implements grpc.ClientConnInterface. It refuses, since a stream outlives the call that opens it.
func (Caller) NewStream(_ context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, kverr.New(kverr.Internal, "%s is a stream and needs a connection from the pool", method)
}
