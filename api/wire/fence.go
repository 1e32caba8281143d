package wire

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// FenceToProto returns the message of a fence.
func FenceToProto(f shardmap.Fence) *kvv1.Fence {
	return &kvv1.Fence{Shard: uint64(f.Shard), Arc: &kvv1.Arc{From: uint32(f.Arc.From), To: uint32(f.Arc.To)}, ArcEpoch: f.ArcEpoch}
}

// FenceFromProto returns the fence of a message.
func FenceFromProto(pb *kvv1.Fence) (shardmap.Fence, error) {
	arc, err := arcFromProto(pb.GetArc())
	if err != nil {
		return shardmap.Fence{}, kverr.New(kverr.Invalid, "fence of shard %d: %w", pb.GetShard(), err)
	}
	return shardmap.Fence{Shard: shardmap.ShardID(pb.GetShard()), Arc: arc, ArcEpoch: pb.GetArcEpoch()}, nil
}
