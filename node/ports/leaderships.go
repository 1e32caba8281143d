package ports

import (
	"context"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/shardmap"
)

// shardTimeTimeout is how long one node may take to tell a shard's time. A client is waiting for it.
const shardTimeTimeout = 250 * time.Millisecond

// Live returns this node and those that gossip considers alive.
func (p *Ports) Live() []shardmap.NodeID {
	nodes := []shardmap.NodeID{p.o.Self.ID}
	for _, member := range p.o.Members() {
		if _, joined := p.o.Maps.Map().Node(member.ID); joined {
			nodes = append(nodes, member.ID)
		}
	}
	return nodes
}

func (p *Ports) leaderships(ctx context.Context, node shardmap.NodeID) (*peerv1.LeadershipsResponse, error) {
	ctx, done := p.o.KV.Leaders().Attempt(ctx, leadersearch.Target{Node: node})
	defer done()
	return p.exchangeMasters(ctx, node, nil)
}

func (p *Ports) reports(ctx context.Context) map[shardmap.NodeID]*peerv1.LeadershipsResponse {
	return p.directory.Current(ctx).Reports
}

// exchangeMasters is leaderships, and also tells the node of new masters for Sentinel clients.
func (p *Ports) exchangeMasters(ctx context.Context, node shardmap.NodeID, chosen []*peerv1.SentinelMaster) (*peerv1.LeadershipsResponse, error) {
	req := &peerv1.LeadershipsRequest{ClusterId: p.o.Dir.ClusterID(), Sentinel: p.sentinel.Active(), SentinelMasters: chosen}
	if node == p.o.Self.ID {
		return p.Leaderships(ctx, req)
	}
	return p.o.Pool.Leaderships(ctx, node, req)
}

// ShardTime returns the time of a shard that this node leads, or else of one that a peer leads. It
// returns 0 if it finds none soon.
func (p *Ports) ShardTime() uint64 {
	ctx, cancel := context.WithTimeout(context.Background(), 2*shardTimeTimeout)
	defer cancel()
	for _, node := range p.Live() {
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
func (p *Ports) Leaderships(_ context.Context, req *peerv1.LeadershipsRequest) (*peerv1.LeadershipsResponse, error) {
	if err := p.o.Dir.CheckCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	response := &peerv1.LeadershipsResponse{NodeId: string(p.o.Self.ID), RedisClusterAddress: p.o.Listeners.redisClusterAddress}
	response.HttpAddress = p.o.Listeners.httpAddress
	response.EtcdAddress = p.o.Listeners.etcdAddress
	if p.o.Verdict().NotReady == "" {
		response.RedisAddress, response.RedisSentinelAddress = p.o.Listeners.redisAddress, p.o.Listeners.redisSentinelAddress
	}
	if req.GetSentinel() {
		response.Sentinel = p.sentinel.Exchange(req.SentinelMasters)
	}
	for _, g := range p.o.Groups() {
		if hint, known := g.Leader(); known && hint.Node == p.o.Self.ID {
			if now, ok := g.ShardTime(); ok {
				response.ShardTimeUs = max(response.ShardTimeUs, now)
			}
			response.Leaderships = append(response.Leaderships, &peerv1.Leadership{Shard: uint64(hint.Shard), Term: hint.Term})
		}
	}
	return response, nil
}
