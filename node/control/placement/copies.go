package placement

import (
	"cmp"
	"slices"
)

// This file gives each shard its number of copies, on nodes that stay.

// review counts the running moves as done, and names those that must stop.
func (p *planner) review() {
	for _, s := range p.shards {
		step, runs := p.Running[s.id]
		if !runs {
			continue
		}
		m := move{shard: s, from: p.node(step.From), to: p.node(step.To)}
		target, _ := s.on(m.to)
		source, moving := s.on(m.from)
		sends := m.to != nil && (target.node == nil || target.learner)
		if sends && (member{node: m.to, lost: target.lost}).unfit() {
			p.Unfit = append(p.Unfit, s.id)
		}
		// This also applies if the target is unfit, which alone does not stop an operator's move.
		if moving && target.learner && p.yields(s, source) {
			p.Repair = append(p.Repair, s.id)
		}
		m.assume(s.senderOf(step))
	}
}

// unfit reports whether a learner is given up.
func (m member) unfit() bool { return m.leaves() || m.Condition == Unfit }

// yields reports whether a move must replace a broken replica instead of its source. The learner
// keeps what it has received, so that is the fastest repair.
func (p *planner) yields(s *shard, source member) bool {
	return !source.broken() && p.worst(s).broken()
}

// restoreCopies plans the steps that finish moves, repair shards and empty nodes.
func (p *planner) restoreCopies() {
	for shards := p.shards; len(shards) > 0; {
		var due []move
		for _, s := range shards {
			if m, wanted := p.need(s); wanted {
				due = append(due, m)
			}
		}
		// Moves that have begun already use their nodes. Of the others, the shard that is closest to
		// losing its data goes first.
		slices.SortStableFunc(due, func(a, b move) int {
			return cmp.Or(bit(b.reason == Finish)-bit(a.reason == Finish), a.shard.healthy()-b.shard.healthy(), cmp.Compare(a.reason, b.reason))
		})
		shards = nil // those that may need another step
		for _, m := range due {
			if p.restore(m) {
				shards = append(shards, m.shard)
			}
		}
	}
}

// need returns what a shard needs next, without the target if that is still to be chosen.
func (p *planner) need(s *shard) (m move, wanted bool) {
	m = move{shard: s, repair: s.healthy() < p.Factor}
	var learner member
	if at := slices.IndexFunc(s.members, func(m member) bool { return m.learner }); at >= 0 {
		learner = s.members[at]
	}
	voters := len(s.members) - bit(learner.learner)
	switch {
	case learner.learner && learner.unfit():
		m.reason, m.from = Finish, learner.node
	case learner.learner:
		m.reason, m.to = Finish, learner.node
		if voters >= p.Factor {
			m.from = p.source(s)
		}
	case voters > p.Factor:
		m.reason, m.from = Finish, p.source(s)
	case voters < p.Factor:
		m.reason = Missing
	case !slices.ContainsFunc(s.members, member.leaves):
		return m, false
	default:
		worst := p.worst(s)
		if m.reason, m.from = Leave, worst.node; worst.Condition != Leaving {
			m.reason = Lost // without another node it is removed, and then made again where it was
		}
	}
	return m, true
}

// restore plans a step that need has returned, and reports whether it did.
func (p *planner) restore(m move) bool {
	s := m.shard
	if m.reason == Finish {
		return p.finish(m)
	}
	if s.later && !s.moves {
		if m.repair {
			p.Delayed = append(p.Delayed, s.id)
		}
		return false
	}
	if m.to = p.place(m); m.to == nil && m.reason != Lost {
		p.Stuck = append(p.Stuck, m.step(nil))
		return false
	}
	now := m.fits()
	p.behind = p.behind || !now && !s.moves
	p.plan(m, now)
	return true
}

// finish plans the rest of a move. The limits do not apply: a learner receives its data whether or
// not a controller is waiting for it.
func (p *planner) finish(m move) bool {
	s := m.shard
	sender := s.senderOf(p.Recorded[s.id])
	switch {
	case s.moves:
		p.plan(m, false)
	case s.later || m.to != nil && m.to.Condition == Closed: // it continues in a moment, or is given up
		m.assume(sender)
		return false
	default:
		p.start(m, sender)
	}
	return true
}

// source returns the voter that an unfinished move removes. That is the recorded one, unless a repair
// needs the move.
func (p *planner) source(s *shard) *node {
	begun := p.Recorded[s.id]
	if from, there := s.on(p.node(begun.From)); there && !from.learner && s.holds(p.node(begun.To)) && !p.yields(s, from) {
		return from.node
	}
	return p.worst(s).node
}

// worst returns the voter that a shard misses least: one that is lost or dead, then one that has to
// go, then a surplus one on an unhealthy node, then one that shares its zone, then one in another
// copyset, then one on the fullest node.
func (p *planner) worst(s *shard) (worst member) {
	var highest [7]int
	for _, m := range s.members {
		unwell := len(s.members) > p.Factor && m.Condition != Open
		order := [...]int{bit(m.lost), bit(m.broken()), bit(m.leaves()), bit(unwell), s.inZone(m.zone, m.node), bit(!s.belongsOn(m.node)), m.count()}
		if !m.learner && (worst.node == nil || slices.Compare(order[:], highest[:]) > 0) {
			worst, highest = m, order
		}
	}
	return worst
}

// place returns the target of a move, or nil if there is none: the node that holds least, in the zone
// with the fewest other replicas. A repair does not wait for that node if its zone has a free one.
// Copysets decide only among the nodes that remain (PM10).
func (p *planner) place(m move) (best *node) {
	lowest := 0
	for _, n := range p.nodes {
		if n.Condition != Open || best != nil && lowest == 0 && emptier(n, best) >= 0 || !n.canTake(m.shard) {
			continue
		}
		rank := 4*m.shard.inZone(n.zone, m.from) + 2*bit(m.repair && n.receives >= repairsPerNode) + bit(!m.shard.belongsOn(n))
		if best == nil || rank < lowest || rank == lowest && emptier(n, best) < 0 {
			best, lowest = n, rank
		}
	}
	return best
}

func (s *shard) healthy() (voters int) {
	for _, m := range s.members {
		voters += bit(m.healthy())
	}
	return voters
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}
