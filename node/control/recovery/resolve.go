package recovery

import (
	"cmp"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// resolve returns the data shards in slot order, according to both the map and the replicas. The
// map may lack the latest splits, merges and moves. Each slot belongs to the record with the
// highest arc epoch that covers it.
//
// The result covers every slot once. Where a split gave slots to a shard that no survivor knows,
// it has a placeholder with shard id 0 and no replicas.
func (s *Survey) resolve() []shardmap.Record {
	known := slices.Clone(s.Map.Records()) // first, so that the map wins ties
	for _, inv := range s.Survivors {
		for _, r := range inv.Replicas {
			undone := func(current shardmap.Record) bool {
				return current.MemberEpoch >= Margin && abandoned(s.Map, current, r.Record, inv.Replicas)
			}
			if r.Readable && !slices.ContainsFunc(s.Map.Records(), undone) {
				known = append(known, r.Record, r.Lineage.Child) // an absent child covers no slot
			}
		}
	}
	newest := make(map[shardmap.ShardID]shardmap.Record)
	owners := slices.Repeat([]*shardmap.Record{{}}, int(shardmap.Slots))
	for i, rec := range known {
		if held := newest[rec.Shard]; cmp.Or(cmp.Compare(rec.ArcEpoch, held.ArcEpoch), cmp.Compare(rec.MemberEpoch, held.MemberEpoch)) > 0 {
			newest[rec.Shard] = rec
		}
		for slot := rec.Arc.From; slot < min(rec.Arc.To, shardmap.Slots); slot++ {
			if rec.ArcEpoch > owners[slot].ArcEpoch {
				owners[slot] = &known[i]
			}
		}
	}
	var records []shardmap.Record
	for from := shardmap.Slot(0); from < shardmap.Slots; {
		owner, to := owners[from], from+1
		for to < shardmap.Slots && owners[to] == owner {
			to++
		}
		rec := newest[owner.Shard]
		if rec.Shard == 0 || rec.Arc.From != from { // a shard never gives away its first slot
			rec = shardmap.Record{ArcEpoch: max(1, owner.ArcEpoch), MemberEpoch: 1}
		}
		rec.Arc = shardmap.Arc{From: from, To: to}
		records, from = append(records, rec), to
	}
	return records
}
