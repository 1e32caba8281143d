package placement

import (
	"cmp"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// Link is a pair of nodes, the lower ID first.
type Link [2]shardmap.NodeID

// LinkBetween returns the link between two nodes.
func LinkBetween(a, b shardmap.NodeID) Link { return Link{min(a, b), max(a, b)} }

// How much a node should avoid leading because of broken links. Zero means not at all.
const (
	// sharesFault is the other end of a link whose ends are equally suspect.
	sharesFault = iota + 1
	// atFault is the end with more broken links. Every broken link has such an end, so all leaders
	// reach each other once these nodes lead nothing.
	atFault
)

// AwayFromLinks returns the transfers that take leaderships away from broken links. Both ends of a
// single link give up theirs, but one node with many broken links does not unseat all its peers.
// Each transfer goes to a less affected node, so repeated calls come to an end.
//
// The system shard leaves every end, because its leader must reach a node to take leaderships from
// it. Its transfer comes last.
func AwayFromLinks(broken []Link, shards []Led) (transfers []HandOver) {
	count := make(map[shardmap.NodeID]int)
	for _, l := range broken {
		count[l[0]]++
		count[l[1]]++
	}
	fault := make(map[shardmap.NodeID]int)
	for _, l := range broken {
		worse, other := l[0], l[1]
		if count[other] > count[worse] {
			worse, other = other, worse
		}
		fault[worse] = atFault
		if count[other] == count[worse] {
			fault[other] = max(fault[other], sharesFault)
		}
	}
	leads := make(map[shardmap.NodeID]int)
	for _, s := range shards {
		leads[s.Nodes[0]]++
	}
	// The system shard has the lowest ID.
	for _, s := range slices.SortedFunc(slices.Values(shards), func(a, b Led) int { return cmp.Compare(b.Shard, a.Shard) }) {
		rank := func(n shardmap.NodeID) int {
			if s.Shard == shardmap.SystemShard && count[n] > 0 {
				return max(fault[n], sharesFault)
			}
			return fault[n]
		}
		from := s.Nodes[0]
		to := slices.MinFunc(s.Nodes, func(a, b shardmap.NodeID) int {
			return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(count[a], count[b]), cmp.Compare(leads[a], leads[b]))
		})
		if rank(to) < rank(from) {
			transfers = append(transfers, HandOver{s.Shard, from, to})
			leads[from]--
			leads[to]++
		}
	}
	return transfers
}

// PoorlyLinked returns those of a shard's voters with disk space that would lead it worse than one
// without. In a data shard, they reach no majority that has space, so new data would be refused
// in any case. The system shard needs little space, and its leader must reach every node.
func PoorlyLinked(broken []Link, shard shardmap.ShardID, withSpace []shardmap.NodeID, voters int) (poor []shardmap.NodeID) {
	for _, node := range withSpace {
		reached := 0
		for _, peer := range withSpace {
			if !slices.Contains(broken, LinkBetween(node, peer)) {
				reached++
			}
		}
		if reached <= voters/2 || shard == shardmap.SystemShard && IsEnd(broken, node) {
			poor = append(poor, node)
		}
	}
	return poor
}

// IsEnd reports whether a node is an end of one of the links.
func IsEnd(links []Link, node shardmap.NodeID) bool {
	return slices.ContainsFunc(links, func(l Link) bool { return l[0] == node || l[1] == node })
}
