package node

import (
	"context"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// backfillPeers implements backfill.Peers.
type backfillPeers struct{ n *Node }

func (p backfillPeers) ClusterID() string { return p.n.clusterID() }

func (p backfillPeers) History(ctx context.Context, node shardmap.NodeID) (peerv1.HistoryClient, error) {
	conn, err := p.n.pool.Ready(ctx, node)
	if err != nil {
		return nil, err
	}
	return peerv1.NewHistoryClient(conn), nil
}
