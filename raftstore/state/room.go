package state

import "github.com/ringfort/ringfort/shardmap"

// This file scales the bounds of a shard's tables with its slots, so that a cluster has about the same
// room in any small number of shards (docs/design/sharding.md).

// Room is the factor of the bounds of a shard's ephemeral keys and request table, in units of which
// shardmap.Slots make 1. The bounds decide what is applied, so it is an integer.
type Room int

// The room of a shard with at most a sixth of the slots, and of one with all.
const (
	leastRoom Room = shardmap.Slots
	mostRoom       = 6 * leastRoom
)

// Room returns the room of a shard with some slots.
func (r Rules) Room(arc shardmap.Arc) Room {
	if r < Rules9 {
		return leastRoom
	}
	return max(leastRoom, mostRoom/shardmap.Slots*Room(arc.Len()))
}

// Times scales a bound.
func (r Room) Times(bound int) int { return int(int64(bound) * int64(r) / int64(leastRoom)) }

// Percent converts how full a table is by the unscaled bounds, to how full it is by the scaled ones.
func (r Room) Percent(unscaled uint32) uint32 {
	return uint32(int64(unscaled) * int64(leastRoom) / int64(r))
}

// requestRoom returns the room of the request table. Results do not record their slots, so both parts of a
// split get all of them. Until those have expired, a part's own room could be too small for any write.
// The same holds for a shard that has adopted the results of a demoted primary.
func (m *Machine) requestRoom() Room {
	changed := max(m.lineage.Born, m.lineage.SplitIndex)
	if oldest := m.requests.pages.oldest; m.rules >= Rules9 && oldest != nil && (oldest.index <= changed || oldest.merged) {
		return mostRoom
	}
	return m.rules.Room(m.record.Arc)
}

// within returns the bounds of a request table with some room.
func (l limits) within(r Room) limits {
	for _, bound := range [...]*int{&l.records, &l.recordsPerClient, &l.detail, &l.detailPerClient, &l.clients} {
		*bound = r.Times(*bound)
	}
	return l
}
