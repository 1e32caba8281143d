package placement

import (
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// This file plans the way from any slot ranges to those of a new cluster (docs/design/sharding.md).

const (
	// MaxShards is the most shards that an operator may ask for.
	MaxShards = 1024
	// TableSplitPercent is how much of its room a replicated table may use before its shard is split.
	TableSplitPercent = 50
)

// Contents is what a slot range holds. The tables are in percent of their limits.
type Contents struct {
	Arc                 shardmap.Arc
	Bytes               float64
	Ephemeral, Requests float64
}

// Limit is something that makes a shard too full to stay whole.
type Limit uint8

// The limits.
const (
	NoLimit Limit = iota
	SizeLimit
	EphemeralLimit
	RequestLimit
)

// Exceeds returns the limit for which a shard with these contents would be split. A splitBytes of 0
// allows any size.
func (c Contents) Exceeds(splitBytes uint64) Limit {
	switch {
	case splitBytes > 0 && c.Bytes > float64(splitBytes):
		return SizeLimit
	case c.Ephemeral >= TableSplitPercent:
		return EphemeralLimit
	case c.Requests >= TableSplitPercent:
		return RequestLimit
	}
	return NoLimit
}

// Gather estimates the contents of a slot range from shards, which are in slot order. It assumes that
// each is filled evenly. sources is the number of shards that overlap the range.
func Gather(shards []Contents, arc shardmap.Arc) (sum Contents, sources int) {
	sum.Arc = arc
	first, _ := slices.BinarySearchFunc(shards, arc.From+1, func(s Contents, end shardmap.Slot) int { return int(s.Arc.To) - int(end) })
	for _, s := range shards[first:] {
		if s.Arc.From >= arc.To {
			break
		}
		part := float64(min(s.Arc.To, arc.To)-max(s.Arc.From, arc.From)) / float64(s.Arc.Len())
		sum.Bytes += part * s.Bytes
		sum.Ephemeral += part * s.Ephemeral
		sum.Requests += part * s.Requests
		sources++
	}
	return sum, sources
}

// Overfull returns a shard of a reshard to n that would exceed a limit, if there is one. Only merged
// shards count, because a split makes nothing fuller. shards are the data shards in slot order.
func Overfull(shards []Contents, n int, splitBytes uint64) (c Contents, found bool) {
	for _, arc := range shardmap.Arcs(n) {
		if c, sources := Gather(shards, arc); sources > 1 && c.Exceeds(splitBytes) != NoLimit {
			return c, true
		}
	}
	return Contents{}, false
}

// FewestShards returns the smallest number, from atLeast on, that the data and the tables allow a
// reshard to. It returns 0 if there is none. shards are the data shards in slot order.
func FewestShards(shards []Contents, atLeast int, splitBytes uint64) int {
	for n := max(1, atLeast); n <= MaxShards; n++ {
		if _, found := Overfull(shards, n, splitBytes); !found {
			return n
		}
	}
	return 0
}

// Cut is a split of the shard with this index, whose new neighbor starts at a slot.
type Cut struct {
	Index int
	At    shardmap.Slot
}

// Reshard is the difference between some slot ranges and the n equal ones of a new cluster.
type Reshard struct {
	// Splits and Merges count all steps that remain.
	Splits, Merges int
	// Cuts are the splits that can be made now.
	Cuts []Cut
	// Joins has the index of each shard that can absorb its right neighbor now.
	Joins []int
}

// Done reports whether no step remains.
func (r Reshard) Done() bool { return r.Splits+r.Merges == 0 }

// PlanReshard returns the way from arcs, which are in slot order, to n shards. Each step corrects one
// border, and they can be taken in any order. Only the first shard of a wanted range absorbs others,
// so no slot is frozen or moved twice. While a merge is possible, splits stop at most shards.
func PlanReshard(arcs []shardmap.Arc, n, most int) (r Reshard) {
	borders := []shardmap.Slot{0}
	for _, arc := range shardmap.Arcs(n) {
		borders = append(borders, arc.To)
	}
	r.Splits = n
	for i, arc := range arcs {
		first, starts := slices.BinarySearch(borders, arc.From)
		if starts {
			r.Splits--
			first++
		} else {
			r.Merges++
		}
		end, _ := slices.BinarySearch(borders, arc.To)
		if inside := borders[first:end]; len(inside) > 0 { // the middle one lets both halves continue at once
			r.Cuts = append(r.Cuts, Cut{Index: i, At: inside[len(inside)/2]})
		}
		if starts && i+1 < len(arcs) && arcs[i+1].From == arc.To && arcs[i+1].To <= borders[first] {
			r.Joins = append(r.Joins, i)
		}
	}
	if len(r.Joins) > 0 {
		r.Cuts = r.Cuts[:min(len(r.Cuts), max(0, most-len(arcs)))]
	}
	return r
}
