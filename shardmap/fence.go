package shardmap

// Fence records that a shard was recreated after it had lost all replicas. It keeps the lost
// replicas from running if their nodes return.
type Fence struct {
	Shard    ShardID // the lost shard
	Arc      Arc     // its slots
	ArcEpoch uint64  // the first arc epoch of its replacement
}

// Fences returns one fence for each recreated shard. The slice is shared and read-only.
func (m *Map) Fences() []Fence {
	if m == nil {
		return nil
	}
	return m.spec.Fences
}

// Fenced reports whether a replica with this record belongs to a shard that has been replaced.
// That includes the results of splits and merges that the map never learned of.
func (m *Map) Fenced(rec Record) bool {
	for _, f := range m.Fences() {
		if rec.ArcEpoch >= f.ArcEpoch || !rec.Arc.Overlaps(f.Arc) {
			continue
		}
		if f.Arc.Contains(rec.Arc.From) {
			return true
		}
		// A left neighbour reaches into the fence. If it has yet to apply the split that created
		// the lost shard, it must run and catch up. If it is ahead of the map, it was merged with
		// the lost shard.
		if held, known := m.Shard(rec.Shard); known && rec.ArcEpoch > held.ArcEpoch {
			return true
		}
	}
	return false
}
