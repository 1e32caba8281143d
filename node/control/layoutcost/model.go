package layoutcost

import (
	"cmp"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// The unit of work is a read at the replica that serves it. docs/design/sharding.md has the source of these figures.
const (
	// writeWork is the leader's work for each slot of a write.
	writeWork = 2
	// crossShardFactor is how many times as much a transaction costs if it crosses shards.
	crossShardFactor = 4
	// readEcho and writeEcho are the work of each other replica, as a share of the serving one's.
	readEcho, writeEcho = 0.28, 2.0 / 3
)

// Kind says where the work for a request is done.
type Kind uint8

// The kinds.
const (
	LeaderRead Kind = iota
	FollowerRead
	Write // also a transaction that only reads, because it goes through the log
)

// Request is a sampled request.
type Request struct {
	Kind      Kind
	Slots     []shardmap.Slot // distinct and in ascending order; at least one
	PerSecond float64         // the requests that it stands for
}

// Cluster describes the data shards of a cluster and the nodes that hold them.
type Cluster struct {
	Arcs          []shardmap.Arc // in slot order, and without gaps
	Nodes, Factor int
	// ApplyBound has the shards whose limit is their apply loop, and not the CPU of their leader's node.
	ApplyBound []shardmap.Arc
	// MayBeWhole is set if the cluster is meant to have one shard, and its data would fit into one.
	MayBeWhole bool
}

// reads is an assumption about where reads are served.
type reads uint8

const (
	asSampled reads = iota
	atLeaders
)

// model computes the cost of layouts for one sample on one set of nodes.
type model struct {
	sample        []Request
	nodes, factor int
	reads         reads
}

func newModel(sample []Request, c Cluster, r reads) model {
	return model{sample: sample, nodes: c.Nodes, factor: min(c.Factor, c.Nodes), reads: r}
}

// work is what a shard costs its leader and each of its followers.
type work struct{ leader, follower float64 }

func (w work) plus(other work) work {
	return work{w.leader + other.leader, w.follower + other.follower}
}

func (w work) times(n float64) work { return work{w.leader * n, w.follower * n} }

// perSlot returns the work for each slot of a request that stays within a shard.
func (m model) perSlot(r Request) work {
	if r.Kind == Write {
		return work{1, writeEcho}.times(writeWork * r.PerSecond)
	}
	followers := float64(m.factor - 1)
	atLeader := 1.0
	switch {
	case followers == 0:
		return work{leader: r.PerSecond}
	case m.reads == asSampled && r.Kind == FollowerRead:
		atLeader = 0
	}
	serving := func(share float64) float64 { return share + (1-share)*readEcho }
	return work{serving(atLeader), serving((1 - atLeader) / followers)}.times(r.PerSecond)
}

// shardOf returns the index of the range that has a slot.
func shardOf(arcs []shardmap.Arc, slot shardmap.Slot) int {
	i, _ := slices.BinarySearchFunc(arcs, slot+1, func(a shardmap.Arc, end shardmap.Slot) int { return cmp.Compare(a.To, end) })
	return i
}

func (r Request) crosses(arcs []shardmap.Arc) bool {
	return len(r.Slots) > 1 && !arcs[shardOf(arcs, r.Slots[0])].Contains(r.Slots[len(r.Slots)-1])
}

// cost is the work of the nodes under one layout.
type cost struct {
	busiest float64
	// atBest is a lower bound of busiest for any placement. Unlike busiest, it changes only a little
	// when the sample does.
	atBest   float64
	ofLeader []float64 // by shard: all work of the node that leads it
}

func (m model) cost(arcs []shardmap.Arc) cost {
	shards := make([]work, len(arcs))
	for _, r := range m.sample {
		w := m.perSlot(r)
		if r.crosses(arcs) {
			w = w.times(crossShardFactor)
		}
		for _, slot := range r.Slots {
			i := shardOf(arcs, slot)
			shards[i] = shards[i].plus(w)
		}
	}
	return place(shards, m.nodes, m.factor)
}

// place gives each shard, the heaviest first, to the nodes that have the least work so far. That
// approximates the result of rebalancing, and does not depend on where the shards are now.
func place(shards []work, nodes, factor int) cost {
	order := make([]int, len(shards))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(shards[b].leader, shards[a].leader) })

	loads := make([]float64, nodes)
	leaders := make([]int, len(shards))
	var replicas []int
	for _, i := range order {
		replicas = replicas[:0]
		for range factor {
			replicas = append(replicas, leastLoaded(loads, replicas))
		}
		leaders[i] = replicas[0]
		loads[leaders[i]] += shards[i].leader
		for _, node := range replicas[1:] {
			loads[node] += shards[i].follower
		}
	}

	c := cost{busiest: slices.Max(loads), ofLeader: make([]float64, len(shards))}
	for _, load := range loads {
		c.atBest += load / float64(nodes)
	}
	for i, node := range leaders {
		c.ofLeader[i] = loads[node]
		c.atBest = max(c.atBest, shards[i].leader)
	}
	return c
}

func leastLoaded(loads []float64, taken []int) int {
	least := -1
	for node, load := range loads {
		if (least < 0 || load < loads[least]) && !slices.Contains(taken, node) {
			least = node
		}
	}
	return least
}
