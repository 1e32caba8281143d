package stepstream

import (
	"context"
	"sync"

	"google.golang.org/grpc"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// Conns provides the connections to other nodes, as *peers.Pool does.
type Conns interface {
	// Ready returns a node's connection once it is connected, and fails as soon as it cannot be.
	Ready(context.Context, shardmap.NodeID) (*grpc.ClientConn, error)
}

// Client sends steps to other nodes. It is safe for concurrent use.
type Client struct {
	conns     Conns
	clusterID func() string
	life      context.Context
	end       context.CancelFunc
	running   sync.WaitGroup

	mu    sync.Mutex
	links map[*grpc.ClientConn]*link
}

// NewClient returns a client without streams. It opens them when they are needed.
func NewClient(conns Conns, clusterID func() string) *Client {
	life, end := context.WithCancel(context.Background())
	return &Client{conns: conns, clusterID: clusterID, life: life, end: end, links: make(map[*grpc.ClientConn]*link)}
}

// Apply sends an encoded step to a node and waits for the response. ctx must have a deadline. An error
// is of kind Unavailable if the step was not sent to a node of this cluster, and otherwise of kind
// OutcomeUnknown.
func (c *Client) Apply(ctx context.Context, node shardmap.NodeID, request *peerv1.StepRequest) (*peerv1.StepResponse, error) {
	conn, err := c.conns.Ready(ctx, node)
	if err != nil {
		return nil, kverr.New(kverr.Unavailable, "%w", err)
	}
	l, err := c.linkTo(conn)
	if err != nil {
		return nil, err
	}
	return l.call(ctx, request)
}

// linkTo returns the link of a connection. A link that has failed is replaced by the next call.
func (c *Client) linkTo(conn *grpc.ClientConn) (*link, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.life.Err() != nil {
		return nil, kverr.New(kverr.Unavailable, "this node is stopping")
	}
	if l := c.links[conn]; l != nil {
		return l, nil
	}
	l := newLink()
	c.links[conn] = l
	c.running.Go(func() {
		err := l.run(c.life, peerv1.NewPeerClient(conn), c.clusterID())
		c.mu.Lock()
		delete(c.links, conn)
		c.mu.Unlock()
		l.fail(err)
	})
	return l, nil
}

// Close ends all streams, and with them the calls in progress.
func (c *Client) Close() {
	c.mu.Lock()
	c.end()
	c.mu.Unlock()
	c.running.Wait()
}
