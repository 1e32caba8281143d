package placement

import (
	"cmp"
	"math"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// This file divides the data shards among the copysets, and moves their replicas there. Sets are
// balanced as nodes are: first by their number of shards, and then by weight.

// assignHomes gives each new shard the set that has most of its replicas, and balances the sets.
func (p *planner) assignHomes() {
	for _, s := range p.shards {
		if s.home == nil && s.id != shardmap.SystemShard {
			s.moveHome(slices.MinFunc(p.sets, func(a, b *copyset) int { return cmp.Or(s.replicasIn(b)-s.replicasIn(a), emptierSet(a, b)) }))
		}
	}
	weighed := p.knowsWeights()
	for more := p.Even; more; {
		more = p.fillEmptiestSet() || weighed && p.exchangeHomes()
	}
}

// knowsWeights reports whether every shard has been measured. After a restart, a set that has not
// reported yet would seem empty, and its return would not undo the exchanges (PM5).
func (p *planner) knowsWeights() bool {
	return !slices.ContainsFunc(p.shards, func(s *shard) bool {
		_, measured := p.Bytes[s.id]
		return s.home != nil && (s.paused || !measured && p.Bytes != nil)
	})
}

func emptierSet(a, b *copyset) int {
	return cmp.Or(len(a.shards)-len(b.shards), cmp.Compare(a.weight, b.weight))
}

// fillEmptiestSet gives that set a shard of one that has at least two more, if there is any.
func (p *planner) fillEmptiestSet() bool {
	to := slices.MinFunc(p.sets, emptierSet)
	offers := slices.DeleteFunc(slices.Clone(p.shards), func(s *shard) bool { return s.home == nil || len(s.home.shards) < len(to.shards)+2 })
	if len(offers) == 0 {
		return false
	}
	gain := func(s *shard) float64 { return s.weight * (s.home.weight - to.weight - s.weight) }
	slices.MinFunc(offers, func(a, b *shard) int {
		return cmp.Or(len(b.home.shards)-len(a.home.shards), a.extraCopies(to)-b.extraCopies(to), cmp.Compare(gain(b), gain(a)))
	}).moveHome(to)
	return true
}

// exchangeHomes makes one exchange that brings two sets much nearer to each other in weight, if there is any.
func (p *planner) exchangeHomes() bool {
	sets := slices.SortedStableFunc(slices.Values(p.sets), func(a, b *copyset) int { return cmp.Compare(a.weight, b.weight) })
	least := worthwhile / float64(len(sets))
	for _, from := range slices.Backward(sets) {
		for _, to := range sets {
			if from.weight-to.weight >= least && from.exchange(to, least) {
				return true
			}
		}
	}
	return false
}

// exchange makes the exchange with a lighter set that gains most for each replica that it copies. A set
// that has more shards may get nothing in return.
func (set *copyset) exchange(to *copyset, least float64) bool {
	nothing := new(shard)
	takes := to.shards
	if len(set.shards) > len(to.shards) {
		takes = append([]*shard{nothing}, takes...)
	}
	var give, take *shard
	gap, best := set.weight-to.weight, 0.0
	for _, g := range set.shards {
		for _, t := range takes {
			nearer := gap - math.Abs(gap-2*(g.weight-t.weight))
			value := nearer / float64(1+max(0, g.extraCopies(to)+t.extraCopies(set)))
			if nearer >= least && value > best {
				give, take, best = g, t, value
			}
		}
	}
	if give == nil {
		return false
	}
	if give.moveHome(to); take != nothing {
		take.moveHome(set)
	}
	return true
}

func (s *shard) moveHome(to *copyset) {
	if from := s.home; from != nil {
		from.shards = slices.DeleteFunc(from.shards, func(other *shard) bool { return other == s })
		from.weight -= s.weight
	}
	s.home, to.shards = to, append(to.shards, s)
	to.weight += s.weight
}

// replicasIn counts the replicas in a set, or those outside of all sets for nil.
func (s *shard) replicasIn(set *copyset) (replicas int) {
	for _, m := range s.members {
		replicas += bit(m.set == set)
	}
	return replicas
}

// extraCopies returns how many more replicas would have to be copied if the shard had another home.
func (s *shard) extraCopies(to *copyset) int { return s.replicasIn(s.home) - s.replicasIn(to) }

// belongsOn reports whether the copysets allow a replica on a node.
func (s *shard) belongsOn(n *node) bool { return s.home == nil || n.set == nil || n.set == s.home }

// cohesion is how many more replicas outside of the sets a moved one will be with than it leaves.
// Nodes without a set should hold the same shards, because they will form the next set.
func (m move) cohesion() int {
	if m.shard.home == nil {
		return 0
	}
	others := m.shard.replicasIn(nil) - bit(m.from.set == nil)
	return others * (bit(m.to.set == nil) - bit(m.from.set == nil))
}

// gather moves the replicas that are in another set than their shard's.
func (p *planner) gather() {
	// A node that cannot pass on its strays must not fill its disk. The allowance is for one stray and
	// the system shard, so that nodes never wait for each other.
	crowded := make(map[*node]bool)
	for _, n := range p.nodes {
		crowded[n] = n.set != nil && n.count() >= len(n.set.shards)+2
	}
	for _, s := range p.shards {
		for _, stray := range slices.Clone(s.members) {
			if s.belongsOn(stray.node) || len(p.Steps) >= maxSteps {
				continue
			}
			var best move
			for _, to := range s.home.nodes {
				m := move{shard: s, from: stray.node, to: to, reason: Even}
				if (to.Condition == Open || to.Away) && !crowded[to] && p.movable(m) && (best.to == nil || emptier(to, best.to) < 0) {
					best = m
				}
			}
			if best.to != nil {
				p.plan(best, !p.behind && !s.paused && best.fits())
			}
		}
	}
}
