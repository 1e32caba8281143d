package peers

import (
	"context"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// leadershipsTimeout applies to callers that have no shorter one.
const leadershipsTimeout = 5 * time.Second

// Leaderships asks a node which shards it leads. It fails if another node answers at that address,
// because the caller would credit the wrong one with them.
func (p *Pool) Leaderships(ctx context.Context, node shardmap.NodeID, req *peerv1.LeadershipsRequest) (*peerv1.LeadershipsResponse, error) {
	response, err := p.Peer(node, leadershipsTimeout, wire.Unsent).Leaderships(ctx, req)
	if other := shardmap.NodeID(response.GetNodeId()); other != "" && other != node {
		return nil, kverr.New(kverr.Unavailable, "the address of node %s leads to node %s", node.Short(), other.Short())
	}
	return response, err
}
