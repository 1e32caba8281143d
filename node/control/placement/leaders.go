package placement

import (
	"cmp"
	"math"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// Led is a shard and who may lead it.
type Led struct {
	Shard  shardmap.ShardID
	Nodes  []shardmap.NodeID // its voters, the leader first
	Weight float64           // its share of the work of all leaders
}

// HandOver is a leadership that another node should have.
type HandOver struct {
	Shard    shardmap.ShardID
	From, To shardmap.NodeID
}

// leaderMargin, as a fraction of the mean load, keeps noise in the weights from moving leaders. A
// node is relieved if it is two margins above the mean, and only by nodes that stay one margin below
// its load.
const leaderMargin = 0.05

// Leaders returns the transfers that balance the leaders' load and, as far as that allows, their
// number. They only make sense together: one node may receive a shard because it passes on another.
// All voters of the shards must be among nodes.
func Leaders(nodes []shardmap.NodeID, shards []Led) (transfers []HandOver) {
	l := newLeadership(nodes, shards)
	l.balance()
	for i, s := range shards {
		if to := l.nodes[l.leader[i]]; to != s.Nodes[0] {
			transfers = append(transfers, HandOver{s.Shard, s.Nodes[0], to})
		}
	}
	return transfers
}

// leadership is an assignment of leaders. Nodes and shards are indices.
type leadership struct {
	nodes []shardmap.NodeID
	mean  float64

	// By shard.
	weight []float64
	voters [][]int
	leader []int

	// By node.
	led  [][]int // the lightest shard first
	load []float64
	via  []int // the shard that the node receives in the chain under search, or none
}

const none = -1

// weightUnit is a power of two, so sums of its multiples are exact. A load at a threshold would
// otherwise fall on either side of it, depending on the transfers that led to it.
const weightUnit = 1.0 / (1 << 30)

func newLeadership(nodes []shardmap.NodeID, shards []Led) *leadership {
	l := &leadership{
		nodes:  slices.Sorted(slices.Values(nodes)),
		weight: make([]float64, len(shards)), voters: make([][]int, len(shards)), leader: make([]int, len(shards)),
		led: make([][]int, len(nodes)), load: make([]float64, len(nodes)), via: make([]int, len(nodes)),
	}
	for i, s := range shards {
		for _, id := range s.Nodes {
			node, _ := slices.BinarySearch(l.nodes, id)
			l.voters[i] = append(l.voters[i], node)
		}
		l.weight[i] = math.Round(s.Weight/weightUnit) * weightUnit
		l.mean += s.Weight / float64(len(nodes))
		l.assign(i, l.voters[i][0])
	}
	return l
}

func (l *leadership) assign(shard, node int) {
	at, _ := slices.BinarySearchFunc(l.led[node], l.weight[shard], func(s int, w float64) int { return cmp.Compare(l.weight[s], w) })
	l.led[node] = slices.Insert(l.led[node], at, shard)
	l.leader[shard] = node
	l.load[node] += l.weight[shard]
}

func (l *leadership) transfer(shard, to int) {
	from := l.leader[shard]
	at := slices.Index(l.led[from], shard)
	l.led[from] = slices.Delete(l.led[from], at, at+1)
	l.load[from] -= l.weight[shard]
	l.assign(shard, to)
}

// balance changes leaders until no node can be relieved. It ends because each change lowers an
// excessive load without creating one as high, evens out the counts without creating any, or gives a
// node its first shard, after which it always leads one.
func (l *leadership) balance() {
	order := make([]int, len(l.nodes))
	for i := range order {
		order[i] = i
	}
	sweep := func(relieve func(node int) bool) (changed bool) {
		slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(l.load[b], l.load[a]) })
		for _, node := range order {
			changed = relieve(node) || changed
		}
		return changed
	}
	for sweep(l.shedLoad) || sweep(l.shedCount) {
	}
}

// shedLoad lowers the load of a node that is well above the mean.
func (l *leadership) shedLoad(node int) bool {
	margin := leaderMargin * l.mean
	if l.load[node] <= l.mean+2*margin {
		return false
	}
	limit := l.load[node] - margin
	keeps := func(_ int, load float64) bool { return load <= limit }
	for _, shard := range slices.Backward(l.led[node]) {
		if l.weight[shard] > 0 && l.passOn(shard, limit, keeps) {
			return true
		}
	}
	return false
}

// shedCount makes a node lead one shard less, and a node that leads at least two fewer one more.
func (l *leadership) shedCount(node int) bool {
	fewer := func(shards []int) bool { return len(shards)+2 <= len(l.led[node]) }
	if !slices.ContainsFunc(l.led, fewer) {
		return false
	}
	limit := l.mean * (1 + leaderMargin)
	// A shard that is above the limit by itself is no heavier on a node that leads nothing else.
	keeps := func(to int, load float64) bool { return fewer(l.led[to]) && (load <= limit || len(l.led[to]) == 0) }
	for _, shard := range l.led[node] {
		if l.passOn(shard, limit, keeps) {
			return true
		}
	}
	return false
}

// passOn gives a shard to another voter, which may make room by passing on one of its own, and so
// on. It applies the shortest such chain that raises no load on its way above limit, and that ends at
// a node that keeps what it receives. The chain may end where it began, with a lighter shard.
func (l *leadership) passOn(first int, limit float64, keeps func(node int, load float64) bool) bool {
	origin := l.leader[first]
	for node := range l.via {
		l.via[node] = none
	}
	for offered := []int{first}; len(offered) > 0; offered = offered[1:] {
		shard, end := offered[0], none
		for _, to := range l.voters[shard] {
			load := l.load[to] + l.weight[shard]
			switch {
			case to == origin:
				if l.weight[shard] < l.weight[first] && keeps(to, load-l.weight[first]) {
					end = to
				}
			case l.via[to] != none:
			case keeps(to, load):
				if end == none || l.load[to] < l.load[end] {
					end = to
				}
			default:
				offered = l.makeRoom(offered, to, shard, max(0, limit-l.load[to]))
			}
		}
		if end != none {
			l.follow(first, shard, end)
			return true
		}
	}
	return false
}

// makeRoom adds to offered the shards that a node could pass on to receive shard, if its load may
// grow by room.
func (l *leadership) makeRoom(offered []int, node, shard int, room float64) []int {
	for _, own := range l.led[node] {
		if l.weight[shard]-l.weight[own] <= room {
			l.via[node], offered = shard, append(offered, own)
		}
	}
	return offered
}

// follow applies a chain backward, from its last shard and that shard's receiver.
func (l *leadership) follow(first, shard, to int) {
	for {
		from := l.leader[shard]
		l.transfer(shard, to)
		if shard == first {
			return
		}
		shard, to = l.via[from], from
	}
}
