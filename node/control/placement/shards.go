package placement

import (
	"cmp"
	"math"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// This file decides how many shards a cluster has (docs/design/sharding.md).

// The number of data shards per node. The gap between the two keeps a node that joins and leaves
// again from causing a split and then a merge.
const (
	FewestPerNode = 2
	MostPerNode   = 4
)

// The multiples of the mean that one node may lead and hold before one of its shards is split.
const (
	toleratedLeader  = 1.15
	toleratedReplica = 1.2
)

// Sized is a data shard with its size.
type Sized struct {
	shardmap.Record
	Share float64 // of the data of all shards, or of the slots if there is little data
}

// roundedShare makes shards of about the same size equal. If the noise of a measurement decided among them, a
// later pass or another controller would split a further shard while the chosen one is still being split.
func (s Sized) roundedShare() float64 { return math.Round(s.Share * 1024) }

// SplitsForNodes returns the largest shards, as many as are missing for FewestPerNode. It leaves out
// shards that are not clearly larger than the halves of others, so it must be called again after the
// splits.
func SplitsForNodes(shards []Sized, nodes int) []Sized {
	missing := FewestPerNode*nodes - len(shards)
	if missing <= 0 {
		return nil
	}
	largest := slices.DeleteFunc(slices.Clone(shards), func(s Sized) bool { return s.Arc.Len() < 2 })
	slices.SortStableFunc(largest, func(a, b Sized) int { return cmp.Compare(b.roundedShare(), a.roundedShare()) })
	n := 0
	for n < min(missing, len(largest)) && 3*largest[n].Share >= 2*largest[0].Share {
		n++
	}
	return largest[:n]
}

// SplitsForBalance returns a shard of each node that leads or holds too much. The caller has made all
// useful moves and leader transfers. shards has the data shards of v, and led their leaders.
//
// The result stays within the limit for one node less, so that removing a node merges nothing.
func SplitsForBalance(v View, shards []Sized, led []Led) (splits []Sized) {
	leaders := make(map[shardmap.ShardID]Led, len(led))
	for _, l := range led {
		leaders[l.Shard] = l
	}
	leads, holds := make(map[shardmap.NodeID]portion), make(map[shardmap.NodeID]portion)
	for _, s := range shards {
		l := leaders[s.Shard]
		leads[l.Nodes[0]] = leads[l.Nodes[0]].with(s, l.Weight)
		for _, r := range s.Replicas {
			holds[r.Node] = holds[r.Node].with(s, v.Weight[s.Shard])
		}
	}
	// Replicas are spread over zones first, so a node can only be compared with those in its zone.
	zoneNodes, zoneShare := make(map[string]float64), make(map[string]float64)
	for _, n := range v.Nodes {
		zoneNodes[n.Zone]++
		zoneShare[n.Zone] += holds[n.ID].share
	}
	for _, n := range v.Nodes {
		s, found := leads[n.ID].toSplit(toleratedLeader / float64(len(v.Nodes)))
		if !found {
			s, found = holds[n.ID].toSplit(toleratedReplica * zoneShare[n.Zone] / zoneNodes[n.Zone])
		}
		if found && len(shards)+len(splits) < MostPerNode*(len(v.Nodes)-1) &&
			!slices.ContainsFunc(splits, func(other Sized) bool { return other.Shard == s.Shard }) {
			splits = append(splits, s)
		}
	}
	return splits
}

// portion is what one node leads or holds.
type portion struct {
	shards        []Sized
	share, weight float64
}

func (p portion) with(s Sized, weight float64) portion {
	return portion{append(p.shards, s), p.share + s.Share, p.weight + weight}
}

// toSplit chooses a shard if the portion exceeds limit both by size and by the weight that it was
// balanced by. Size alone may be the price of an even load, and load alone is left to load splits.
func (p portion) toSplit(limit float64) (s Sized, found bool) {
	excess := min(p.share, p.weight) - limit
	if excess <= 0 {
		return s, false
	}
	// The smallest half that removes the excess is the easiest for another node to take.
	slices.SortStableFunc(p.shards, func(a, b Sized) int { return cmp.Compare(a.Share, b.Share) })
	for _, s = range p.shards {
		if s.Share/2 >= excess {
			break
		}
	}
	return s, s.Arc.Len() > 1
}

// NextMerge returns the two neighbors to merge next, of those that allowed accepts. It prefers small
// ones, which keeps the sizes similar, and those on the same nodes, because the replicas of the right
// shard must first move to the nodes of the left one. The shards must be in slot order.
func NextMerge(shards []Sized, allowed func(left, right Sized) bool) (left, right Sized, found bool) {
	least := 0.0
	for i := 1; i < len(shards); i++ {
		a, b := shards[i-1], shards[i]
		moves := 0
		for _, r := range b.Replicas {
			if _, shared := a.On(r.Node); !shared {
				moves++
			}
		}
		cost := a.Share + b.Share*(1+float64(moves)/float64(len(b.Replicas)))
		if a.Arc.To == b.Arc.From && (!found || cost < least) && allowed(a, b) {
			left, right, least, found = a, b, cost, true
		}
	}
	return left, right, found
}
