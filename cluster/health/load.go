package health

import adminv1 "github.com/ringfort/ringfort/api/admin/v1"

// Load is the size and traffic of a shard.
type Load struct {
	DataBytes     uint64  `json:"data_bytes"`
	KeysPerSecond float64 `json:"keys_per_second"`
	BusiestSlot   *uint32 `json:"busiest_slot"` // nil if no slot stands out
	BusiestShare  float64 `json:"busiest_slot_share"`
}

// AddLoads attaches the result of the ShardLoads RPC. It skips shards whose leader did not
// report, because their rate would be far too low.
func (s *Report) AddLoads(loads []*adminv1.ShardLoad) {
	for _, l := range loads {
		shard := s.Shard(l.GetShard())
		if shard == nil || shard.Ready && !l.GetFromLeader() {
			continue
		}
		shard.Load = &Load{DataBytes: l.GetDataBytes(), KeysPerSecond: l.GetKeysPerSecond(), BusiestShare: l.GetBusiestShare()}
		if l.GetBusiestShare() > 0 {
			shard.Load.BusiestSlot = new(l.GetBusiestSlot())
		}
	}
}
