package recovery

import (
	"errors"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Inventory is what one node knows and stores.
type Inventory struct {
	Node          shardmap.Node
	Map           *shardmap.Map           // nil if it has none
	Access        *peerv1.VersionedAccess // nil if it has none
	Authenticates bool
	WallMicros    uint64
	Replicas      []raftstore.StoredReplica
	BackupJob     *peerv1.BackupJob // nil if it has none
}

// ToProto returns the message of an inventory.
func (inv Inventory) ToProto() *peerv1.InventoryResponse {
	pb := &peerv1.InventoryResponse{
		Node: wire.NodeToProto(inv.Node), Map: wire.MapToProto(inv.Map), Access: inv.Access,
		Authenticates: inv.Authenticates, WallUs: inv.WallMicros, BackupJob: inv.BackupJob,
	}
	for _, r := range inv.Replicas {
		stored := &peerv1.StoredReplica{
			Replica: uint64(r.ID), Record: wire.RecordToProto(r.Record), Version: r.Version, Readable: r.Readable, HasLeader: r.HasLeader,
		}
		if r.Lineage.Child.Shard != 0 {
			stored.Child = wire.RecordToProto(r.Lineage.Child)
		}
		if r.Lineage.Frozen() {
			stored.Frozen = &peerv1.MergeShardRequest{Left: wire.RecordToProto(r.Lineage.Merge.Left), Right: wire.RecordToProto(r.Lineage.Merge.Right)}
		}
		pb.Replicas = append(pb.Replicas, stored)
	}
	return pb
}

// InventoryFromProto is the reverse of ToProto.
func InventoryFromProto(pb *peerv1.InventoryResponse) (inv Inventory, err error) {
	inv = Inventory{Access: pb.GetAccess(), Authenticates: pb.GetAuthenticates(), WallMicros: pb.GetWallUs()}
	if inv.Node, err = wire.NodeFromProto(pb.GetNode()); err == nil && pb.GetMap() != nil {
		inv.Map, err = wire.MapFromProto(pb.GetMap())
	}
	inv.BackupJob = pb.GetBackupJob()
	record := func(pb *kvv1.ShardRecord) shardmap.Record {
		rec, invalid := wire.RecordFromProto(pb)
		err = errors.Join(err, invalid)
		return rec
	}
	for _, r := range pb.GetReplicas() {
		stored := raftstore.StoredReplica{
			ID: shardmap.ReplicaID(r.GetReplica()), Record: record(r.GetRecord()), Version: r.GetVersion(), Readable: r.GetReadable(), HasLeader: r.GetHasLeader(),
		}
		if r.GetChild() != nil {
			stored.Lineage.Child = record(r.GetChild())
		}
		if merge := r.GetFrozen(); merge != nil {
			stored.Lineage.Merge = state.Merge{Step: state.MergeFreeze, Left: record(merge.GetLeft()), Right: record(merge.GetRight())}
		}
		inv.Replicas = append(inv.Replicas, stored)
	}
	return inv, err
}
