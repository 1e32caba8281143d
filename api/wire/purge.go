package wire

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// PurgeFloorsToProto returns the messages of a purge.
func PurgeFloorsToProto(floors shardmap.PurgeFloors) (pbs []*kvv1.PurgeFloor) {
	for _, f := range floors {
		pbs = append(pbs, &kvv1.PurgeFloor{Arc: &kvv1.Arc{From: uint32(f.Arc.From), To: uint32(f.Arc.To)}, Version: f.Version})
	}
	return pbs
}

// PurgeFloorsFromProto is the reverse of PurgeFloorsToProto.
func PurgeFloorsFromProto(pbs []*kvv1.PurgeFloor) (floors shardmap.PurgeFloors, _ error) {
	var end uint32
	for _, pb := range pbs {
		from, to := pb.GetArc().GetFrom(), pb.GetArc().GetTo()
		if from < end || to <= from || to > shardmap.Slots {
			return nil, kverr.New(kverr.Invalid, "the purged slots [%d,%d) are empty, out of range or out of order", from, to)
		}
		end = to
		floors = append(floors, shardmap.PurgeFloor{Arc: shardmap.Arc{From: shardmap.Slot(from), To: shardmap.Slot(to)}, Version: pb.GetVersion()})
	}
	return floors, nil
}
