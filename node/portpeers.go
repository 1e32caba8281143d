package node

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/forward/stepstream"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has both ends of the calls between nodes that the HTTP and Redis ports need.

// maxForwardedAnswerBytes exceeds the answers of one batch under the largest limits.
const maxForwardedAnswerBytes = 64 << 20

// shardTimeTimeout is how long one node may take to tell a shard's time. A client is waiting for it.
const shardTimeTimeout = 250 * time.Millisecond

// leadershipsTimeout exceeds the deadlines that callers set, such as that of a probe of a Sentinel master.
const leadershipsTimeout = 5 * time.Second

// portPeers is the calling end.
type portPeers struct{ n *Node }

var _ executor.Peers = portPeers{}

// Dial implements executor.Peers.
func (p portPeers) Dial(ctx context.Context, address string) (net.Conn, error) {
	return p.n.security.Dialer(p.n.deps.Dial)(ctx, address)
}

// ForwardBatch implements executor.Peers.
func (p portPeers) ForwardBatch(ctx context.Context, node shardmap.NodeID, ops []*kvv1.Operation) ([]*kvv1.Answer, *kvv1.LeaderHint, error) {
	req := p.batchRequest(ctx, ops)
	if feature.StreamedBatches.EnabledAt(p.n.maps.Map().Level()) && stepstream.Fits(req) {
		response, err := p.n.batches.ForwardBatch(ctx, node, req)
		return response.GetAnswers(), response.GetLeader(), err
	}
	return p.ForwardAlone(ctx, node, ops)
}

func (p portPeers) batchRequest(ctx context.Context, ops []*kvv1.Operation) *peerv1.ForwardBatchRequest {
	return &peerv1.ForwardBatchRequest{Operations: ops, ClusterId: p.n.clusterID(), Caller: access.From(ctx).Name()}
}

// ForwardAlone implements executor.Peers.
func (p portPeers) ForwardAlone(ctx context.Context, node shardmap.NodeID, ops []*kvv1.Operation) ([]*kvv1.Answer, *kvv1.LeaderHint, error) {
	conn, err := p.n.pool.Ready(ctx, node)
	if err != nil {
		return nil, nil, kverr.New(kverr.Unavailable, "%w", err)
	}
	response, err := peerv1.NewPeerClient(conn).ForwardBatch(ctx, p.batchRequest(ctx, ops), grpc.MaxCallRecvMsgSize(maxForwardedAnswerBytes))
	if err != nil {
		return nil, nil, kverr.New(kverr.OutcomeUnknown, "%w", wire.ErrorFromStatus(err, wire.MaybeSent))
	}
	return response.Answers, response.Leader, nil
}

// ForwardBatch implements peerv1.PeerServer.
func (s peerService) ForwardBatch(ctx context.Context, req *peerv1.ForwardBatchRequest) (*peerv1.ForwardBatchResponse, error) {
	deadline, limited := ctx.Deadline()
	if !limited {
		deadline = time.Now().Add(kvserver.DefaultTimeLeft)
	}
	if err := s.checkBatch(req); err != nil {
		return nil, err
	}
	return s.batchResponse(req, s.n.kv.ServeBatch(access.With(ctx, access.Forwarded(req.Caller)), req.Operations, deadline)), nil
}

// serveBatch serves a batch on the shared stream, where a large reply would delay all others.
func (s peerService) serveBatch(ctx context.Context, req *peerv1.ForwardBatchRequest, deadline time.Time) (*peerv1.ForwardBatchResponse, error) {
	if err := s.checkBatch(req); err != nil {
		return nil, err
	}
	answers, err := s.n.kv.ServeCheapBatch(access.With(ctx, access.Forwarded(req.Caller)), req.Operations, deadline)
	if err != nil {
		return nil, err
	}
	return s.batchResponse(req, answers), nil
}

func (s peerService) checkBatch(req *peerv1.ForwardBatchRequest) error {
	if err := s.n.sameCluster(req.GetClusterId()); err != nil {
		return err
	}
	if len(req.GetOperations()) == 0 {
		return kverr.New(kverr.Invalid, "no operations to forward")
	}
	return nil
}

func (s peerService) batchResponse(req *peerv1.ForwardBatchRequest, answers []*kvv1.Answer) *peerv1.ForwardBatchResponse {
	response := &peerv1.ForwardBatchResponse{Answers: answers}
	if leader := s.n.kv.Leader(executor.ShardOf(s.n.maps.Map(), req.Operations[0])); leader.Node != "" {
		response.Leader = wire.HintToProto(leader)
	}
	return response
}

// live returns this node and those that gossip considers alive.
func (p portPeers) live() []shardmap.NodeID {
	nodes := []shardmap.NodeID{p.n.self.ID}
	for _, member := range p.n.gossip.Members() {
		if _, joined := p.n.maps.Map().Node(member.ID); joined {
			nodes = append(nodes, member.ID)
		}
	}
	return nodes
}

func (p portPeers) leaderships(ctx context.Context, node shardmap.NodeID) (*peerv1.LeadershipsResponse, error) {
	return p.exchangeMasters(ctx, node, nil)
}

// exchangeMasters is leaderships, and also tells the node of new masters for Sentinel clients.
func (p portPeers) exchangeMasters(ctx context.Context, node shardmap.NodeID, chosen []*peerv1.SentinelMaster) (*peerv1.LeadershipsResponse, error) {
	req := &peerv1.LeadershipsRequest{ClusterId: p.n.clusterID(), Sentinel: p.n.ports.sentinel.Active(), SentinelMasters: chosen}
	if node == p.n.self.ID {
		return peerService{n: p.n}.Leaderships(ctx, req)
	}
	return p.n.pool.Peer(node, leadershipsTimeout, wire.Unsent).Leaderships(ctx, req)
}

// shardTime returns the time of a shard that this node leads, or else of one that a peer leads. It
// returns 0 if it finds none soon.
func (p portPeers) shardTime() uint64 {
	ctx, cancel := context.WithTimeout(context.Background(), 2*shardTimeTimeout)
	defer cancel()
	for _, node := range p.live() {
		once, cancel := context.WithTimeout(ctx, shardTimeTimeout)
		response, _ := p.leaderships(once, node) // after an error, the next node is asked
		cancel()
		if response.GetShardTimeUs() != 0 || ctx.Err() != nil {
			return response.GetShardTimeUs()
		}
	}
	return 0
}

// Leaderships implements peerv1.PeerServer.
func (s peerService) Leaderships(_ context.Context, req *peerv1.LeadershipsRequest) (*peerv1.LeadershipsResponse, error) {
	if err := s.n.sameCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	response := &peerv1.LeadershipsResponse{RedisClusterAddress: s.n.ports.redisClusterAddress}
	if s.n.ports.notReady() == "" {
		response.RedisAddress, response.RedisSentinelAddress = s.n.ports.redisAddress, s.n.ports.redisSentinelAddress
	}
	if req.GetSentinel() {
		response.Sentinel = s.n.ports.sentinel.Exchange(req.SentinelMasters)
	}
	for _, g := range s.n.store.Load().Groups() {
		if hint, known := g.Leader(); known && hint.Node == s.n.self.ID {
			if now, ok := g.ShardTime(); ok {
				response.ShardTimeUs = max(response.ShardTimeUs, now)
			}
			response.Leaderships = append(response.Leaderships, &peerv1.Leadership{Shard: uint64(hint.Shard), Term: hint.Term})
		}
	}
	return response, nil
}
