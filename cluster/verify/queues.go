package verify

import "slices"

// RangesPerNode is how many ranges one caller may queue on a node. The node still reads one at a
// time. With a single one, nodes would often idle because a peer of each of their shards is busy.
const RangesPerNode = 4

// Queues counts the comparisons that a caller has under way, by node ID.
type Queues map[string]int

// Add counts a shard if all of its nodes have room for it, and reports whether they had.
func (q Queues) Add(s Shard) bool {
	q.change(s, 1)
	if slices.ContainsFunc(s.Replicas, func(r Replica) bool { return q[r.NodeID] > RangesPerNode }) {
		q.remove(s)
		return false
	}
	return true
}

func (q Queues) remove(s Shard) { q.change(s, -1) }

func (q Queues) change(s Shard, by int) {
	for _, r := range s.Replicas {
		q[r.NodeID] += by
	}
}
