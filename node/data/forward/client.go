package forward

import (
	"context"
	"net"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/forward/stepstream"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// maxForwardedAnswerBytes exceeds the answers of one batch under the largest limits.
const maxForwardedAnswerBytes = 64 << 20

// Client sends requests to other nodes. It implements kvserver.Peers and executor.Peers.
type Client struct {
	dir     *identity.Dir
	pool    *peers.Pool
	dial    peers.Dialer
	steps   *stepstream.Client
	batches *stepstream.Client // apart from steps, which hold locks and must not wait for large answers
}

// NewClient returns a client. dial must connect as a node.
func NewClient(dir *identity.Dir, pool *peers.Pool, dial peers.Dialer) *Client {
	return &Client{
		dir: dir, pool: pool, dial: dial,
		steps: stepstream.NewClient(pool, dir.ClusterID), batches: stepstream.NewClient(pool, dir.ClusterID),
	}
}

// Close ends the streams and waits for their goroutines.
func (c *Client) Close() {
	c.steps.Close()
	c.batches.Close()
}

// Forward implements kvserver.Peers. The caller's context bounds it.
func (c *Client) Forward(ctx context.Context, id shardmap.NodeID, op *kvv1.Operation) (*kvv1.Answer, error) {
	conn, err := c.pool.Ready(ctx, id)
	if err != nil {
		return nil, kverr.New(kverr.Unavailable, "%w", err)
	}
	req := &peerv1.ForwardRequest{Operation: op, ClusterId: c.dir.ClusterID(), Caller: access.From(ctx).Name()}
	resp, err := peerv1.NewPeerClient(conn).Forward(ctx, req)
	if err != nil {
		return nil, leadersearch.Classify(err)
	}
	return resp.GetAnswer(), nil
}

// ApplyStep implements kvserver.Peers.
func (c *Client) ApplyStep(ctx context.Context, id shardmap.NodeID, step *peerv1.StepRequest) (*peerv1.StepResponse, error) {
	return c.steps.Apply(ctx, id, step)
}

// Leaderships asks a node which shards it leads.
func (c *Client) Leaderships(ctx context.Context, node shardmap.NodeID) (hints []shardmap.LeaderHint, _ error) {
	response, err := c.pool.Leaderships(ctx, node, &peerv1.LeadershipsRequest{ClusterId: c.dir.ClusterID()})
	for _, l := range response.GetLeaderships() {
		hints = append(hints, shardmap.LeaderHint{Shard: shardmap.ShardID(l.Shard), Term: l.Term, Node: node})
	}
	return hints, err
}

// Dial implements executor.Peers.
func (c *Client) Dial(ctx context.Context, address string) (net.Conn, error) {
	return c.dial(ctx, address)
}

// ForwardBatch implements executor.Peers.
func (c *Client) ForwardBatch(ctx context.Context, node shardmap.NodeID, ops []*kvv1.Operation) ([]*kvv1.Answer, *kvv1.LeaderHint, error) {
	req := c.batchRequest(ctx, ops)
	if stepstream.Fits(req) {
		response, err := c.batches.ForwardBatch(ctx, node, req)
		return response.GetAnswers(), response.GetLeader(), err
	}
	return c.ForwardAlone(ctx, node, ops)
}

func (c *Client) batchRequest(ctx context.Context, ops []*kvv1.Operation) *peerv1.ForwardBatchRequest {
	return &peerv1.ForwardBatchRequest{Operations: ops, ClusterId: c.dir.ClusterID(), Caller: access.From(ctx).Name()}
}

// ForwardAlone implements executor.Peers.
func (c *Client) ForwardAlone(ctx context.Context, node shardmap.NodeID, ops []*kvv1.Operation) ([]*kvv1.Answer, *kvv1.LeaderHint, error) {
	conn, err := c.pool.Ready(ctx, node)
	if err != nil {
		return nil, nil, kverr.New(kverr.Unavailable, "%w", err)
	}
	response, err := peerv1.NewPeerClient(conn).ForwardBatch(ctx, c.batchRequest(ctx, ops), grpc.MaxCallRecvMsgSize(maxForwardedAnswerBytes))
	if err != nil {
		return nil, nil, leadersearch.Classify(err)
	}
	return response.Answers, response.Leader, nil
}
