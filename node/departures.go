package node

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/shardmap"
)

// forgetEvery bounds how long a node goes on dialing one that has left the cluster.
const forgetEvery = 30 * time.Second

// forgetDeparted drops what the components keep for nodes and shards that have left the cluster (P9).
// It runs periodically, because a call that ends late can create an entry again. All of that state is
// created on demand, so a node may return, and an outdated shard map does no harm.
func (n *Node) forgetDeparted(ctx context.Context) {
	for clock.Sleep(ctx, forgetEvery) == nil {
		m := n.maps.Map()
		if m == nil {
			continue
		}
		nodeGone := n.addresses.Departed
		n.network.ForgetNodes(nodeGone)
		n.pool.ForgetNodes(nodeGone)
		n.Store().ForgetNodes(nodeGone)
		n.kv.Leaders().ForgetNodes(nodeGone)

		shardGone := func(shard shardmap.ShardID) bool {
			_, mapped := m.Shard(shard)
			_, here := n.local.Group(shard)
			return !mapped && !here
		}
		n.kv.Leaders().ForgetShards(shardGone)
		n.ports.ForgetShards(shardGone)
	}
}
