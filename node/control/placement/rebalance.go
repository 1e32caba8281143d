package placement

import (
	"cmp"
	"math"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// This file plans the moves that no shard needs for its own sake. It spreads replicas over zones, and
// then evens out first their number and then their weight.

// worthwhile is how much nearer an exchange has to bring two nodes to each other, as a part of
// what each node would hold if all held the same.
const worthwhile = 0.2

// spreadOverZones moves replicas out of zones that have more of their shard than another would.
func (p *planner) spreadOverZones() {
	for _, s := range p.shards {
		for p.sound(s) && len(p.Steps) < maxSteps {
			m := move{shard: s, from: p.worst(s).node, reason: Spread}
			others := s.inZone(m.from.zone, m.from)
			if others == 0 {
				break
			}
			if m.to = p.place(m); m.to == nil || s.inZone(m.to.zone, m.from) >= others {
				break
			}
			p.plan(m, p.mayRebalance(m))
		}
	}
}

func (p *planner) rebalance() {
	nodes := slices.DeleteFunc(slices.Clone(p.nodes), func(n *node) bool { return n.Condition == Leaving })
	p.level(nodes, emptier, func(from, to *node) bool { return from.count() >= to.count()+2 }, p.give)
	least := worthwhile * float64(p.Factor) / float64(len(nodes))
	p.level(nodes, lighter, func(from, to *node) bool { return from.weight-to.weight >= least },
		func(from, to *node) bool { return p.exchange(from, to, least) })
}

func emptier(a, b *node) int {
	if a.count() != b.count() {
		return a.count() - b.count()
	}
	return lighter(a, b)
}

func lighter(a, b *node) int { return cmp.Compare(a.weight, b.weight) }

// level relieves the highest node in favor of the lowest possible one, for as long as two nodes are
// apart. A node that could not be relieved is not tried again, which bounds the cost of a plan.
func (p *planner) level(nodes []*node, order func(a, b *node) int, apart, relieve func(from, to *node) bool) {
	spent := make(map[*node]bool)
	for more := true; more && len(p.Steps) < maxSteps; {
		slices.SortStableFunc(nodes, order)
		more = false
		for i := len(nodes) - 1; i >= 0 && !more; i-- {
			if from := nodes[i]; !spent[from] {
				more = relieveOne(from, nodes, apart, relieve)
				spent[from] = !more
			}
		}
	}
}

// relieveOne tries the targets in order, and reports whether one of them relieved a node.
func relieveOne(from *node, targets []*node, apart, relieve func(from, to *node) bool) bool {
	var excluded []int // zones that none of its replicas may enter
	for _, to := range targets {
		switch {
		case !apart(from, to):
			return false
		case to.Condition != Open && !to.Away, slices.Contains(excluded, to.zone):
		case !slices.ContainsFunc(from.shards, func(s *shard) bool { return s.sparesZones(from, to) }):
			excluded = append(excluded, to.zone)
		case relieve(from, to):
			return true
		}
	}
	return false
}

// give moves one replica to a node that has fewer, and reports whether there was one to move. It
// prefers cohesion, then a move that can start now, and then the one that evens out the weights best.
func (p *planner) give(from, to *node) bool {
	var best move
	most, starts, closest := math.Inf(-1), false, math.MinInt
	free := to.Condition == Open && to.receives < transfersPerNode && !to.expects
	for _, s := range from.shards {
		gain := s.weight * (from.weight - to.weight - s.weight)
		better := gain > most || gain == most && best.shard.id == shardmap.SystemShard
		m := move{shard: s, from: from, to: to, reason: Even}
		cohesion := m.cohesion()
		if cohesion < closest || cohesion == closest && !better && (starts || !free) {
			continue
		}
		if now := p.mayRebalance(m); (cohesion > closest || now && !starts || now == starts && better) && p.movable(m) {
			best, most, starts, closest = m, gain, now, cohesion
		}
	}
	if best.shard != nil {
		p.plan(best, starts)
	}
	return best.shard != nil
}

// exchange plans the two moves, one each way, that bring two nodes nearest to each other in weight, if
// they do so by least or more. One move is enough if the heavier node also has more replicas.
func (p *planner) exchange(from, to *node, least float64) bool {
	if !from.settled() || !to.settled() {
		return false
	}
	gives := p.offers(from, to)
	if len(gives) == 0 {
		return false
	}
	takes := p.offers(to, from)
	if from.count() > to.count() {
		takes = slices.Insert(takes, 0, move{shard: new(shard)}) // nothing comes back
	}
	var give, take move
	gap := from.weight - to.weight
	for _, g := range gives {
		for _, t := range takes {
			nearer := gap - math.Abs(gap-2*(g.shard.weight-t.shard.weight))
			if nearer > least || nearer == least && give.shard == nil {
				give, take, least = g, t, nearer
			}
		}
	}
	if give.shard == nil {
		return false
	}
	// Both start or neither does, because the next plan might complete half an exchange differently.
	now := p.mayRebalance(give) && (take.to == nil || p.mayRebalance(take))
	if p.plan(give, now); take.to != nil {
		p.plan(take, now)
	}
	return true
}

// settled reports whether a node is present and its weight does not depend on steps that wait.
func (n *node) settled() bool { return !n.Away && !n.expects && !n.owes }

// offers returns the moves from one node to another whose shards are free.
func (p *planner) offers(from, to *node) (moves []move) {
	for _, s := range from.shards {
		if m := (move{shard: s, from: from, to: to, reason: Even}); to.Condition == Open && !s.later && !s.paused && !s.moves && p.movable(m) {
			moves = append(moves, m)
		}
	}
	return moves
}

// mayRebalance reports whether a move that is no repair can start now. It must not rely on a step that
// waits, which may never be taken.
func (p *planner) mayRebalance(m move) bool {
	return !p.behind && !m.shard.paused && !m.from.expects && !m.to.owes && m.fits()
}

func (p *planner) movable(m move) bool {
	return m.shard.belongsOn(m.to) && m.to.canTake(m.shard) && m.shard.sparesZones(m.from, m.to) && p.sound(m.shard)
}

// sparesZones reports whether a shard is spread as well over zones after a replica has moved.
func (s *shard) sparesZones(from, to *node) bool {
	return to.zone == from.zone || s.inZone(to.zone, from) <= s.inZone(from.zone, from)
}

// sound reports whether a shard has its number of copies, on nodes that stay.
func (p *planner) sound(s *shard) bool {
	return len(s.members) == p.Factor && !slices.ContainsFunc(s.members, member.leaves)
}
