package replicas

import (
	"context"
	"errors"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// errDiffers marks the replica as diverged, so that no repair deletes it: the majority may be wrong.
var errDiffers = errors.New(group.DivergedPrefix + "its data differs from the majority")

// Quarantine implements controller.Shards.
func (c Client) Quarantine(ctx context.Context, node shardmap.NodeID, rec shardmap.Record, replica shardmap.ReplicaID) error {
	req := &peerv1.PlaceReplicaRequest{ClusterId: c.Dir.ClusterID(), Record: wire.RecordToProto(rec), Suspect: uint64(replica)}
	_, err := c.Pool.Peer(node, peers.ChangeTimeout, wire.MaybeSent).PlaceReplica(ctx, req)
	return err
}

// quarantineSuspect stops a local replica that differs from the majority. A leader first hands over, which
// spares clients an election.
func (s *Service) quarantineSuspect(ctx context.Context, shard shardmap.ShardID, replica shardmap.ReplicaID) {
	g, here := s.o.Store.Group(shard)
	if !here || g.Replica() != replica {
		return
	}
	if g.Status().Ready {
		if err := g.TransferLeadership(ctx, ""); err != nil {
			s.o.Logger.Warn("could not transfer the leadership before a quarantine", "shard", shard, "error", err)
		}
	}
	s.o.Store.Quarantine(g, errDiffers)
}
