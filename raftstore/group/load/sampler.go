package load

import (
	"slices"
	"sync/atomic"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// sampleEvery is a prime, so that a client that goes round a few keys is not always seen
	// at the same one.
	sampleEvery = 61
	samples     = 128
)

// Sampler counts the keys that a replica has written as the leader, and read, and keeps the
// slots of some of the latest. Safe for concurrent use.
type Sampler struct {
	count atomic.Uint64
	slots [samples]atomic.Uint32
}

// Add counts n keys of a shard.
func (s *Sampler) Add(shard shardmap.ShardID, n int, key func(i int) []byte) {
	end := s.count.Add(uint64(n))
	first := end - uint64(n)
	for sample := (first + sampleEvery - 1) / sampleEvery; sample*sampleEvery < end; sample++ {
		if k := key(int(sample*sampleEvery - first)); len(k) > 0 { // some steps of a transaction have none
			s.slots[sample%samples].Store(uint32(state.SlotFor(shard, k)))
		}
	}
}

// Count returns the number of keys so far.
func (s *Sampler) Count() uint64 { return s.count.Load() }

// Sampled returns the sampled slots within an arc, in order.
func (s *Sampler) Sampled(arc shardmap.Arc) []shardmap.Slot {
	var slots []shardmap.Slot
	for i := range min(samples, s.count.Load()/sampleEvery) {
		if slot := shardmap.Slot(s.slots[i].Load()); arc.Contains(slot) {
			slots = append(slots, slot)
		}
	}
	slices.Sort(slots)
	return slots
}

// Middle is the slot that divides the samples within an arc most evenly, or 0 if none leaves an
// eighth of a full set on either side.
func (s *Sampler) Middle(arc shardmap.Arc) (middle shardmap.Slot) {
	slots := s.Sampled(arc)
	least := samples / 8
	for i := 1; i < len(slots); i++ {
		if smaller := min(i, len(slots)-i); slots[i] != slots[i-1] && smaller >= least {
			middle, least = slots[i], smaller
		}
	}
	return middle
}
