package node

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

// OfferMap gives the node a map as a peer would, at a moment that the test chooses.
func (n *Node) OfferMap(m *shardmap.Map) { n.maps.offer(m) }

// SplitOff returns the shard outside the map to which the node redirects requests for a slot.
func (n *Node) SplitOff(slot shardmap.Slot) (shardmap.Record, bool) {
	return dataShards{n}.SplitOff(slot)
}

// PauseCommits keeps this node's cross-shard transactions from committing for some time.
func (n *Node) PauseCommits(ctx context.Context, limit time.Duration) error {
	return n.kv.Coordinator().PauseCommits(ctx, [16]byte{}, limit)
}

// Place creates or retires a replica as a controller's request would.
func (n *Node) Place(ctx context.Context, rec shardmap.Record, wanted shardmap.ReplicaID) (shardmap.ReplicaID, error) {
	return n.place(ctx, rec, wanted)
}
