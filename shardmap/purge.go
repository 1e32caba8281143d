package shardmap

import "sort"

// PurgeFloor says that the changes of some slots are purged up to and including a version.
type PurgeFloor struct {
	Arc     Arc
	Version uint64
}

// PurgeFloors is the latest purge of the change history. The arcs are sorted and disjoint. They are
// those of the shards at that time, and later splits and merges do not change them.
type PurgeFloors []PurgeFloor

// Of returns the highest purged version of some slots, or 0.
func (p PurgeFloors) Of(slots Arc) (version uint64) {
	first := sort.Search(len(p), func(i int) bool { return p[i].Arc.To > slots.From })
	for i := first; i < len(p) && p[i].Arc.From < slots.To; i++ {
		version = max(version, p[i].Version)
	}
	return version
}

// Purged returns the latest purge of the change history. It is shared and must not be modified.
func (m *Map) Purged() PurgeFloors {
	if m == nil {
		return nil
	}
	return m.spec.Purged
}
