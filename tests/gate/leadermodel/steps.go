package leadermodel

import "slices"

// model enumerates the successors of a state.
type model struct {
	mutant     mutant
	from, next state
	visit      func(leader uint8, what string) // is called with the successor in next
}

// step offers the successor that change makes, if the step is possible.
func (m *model) step(possible bool, who uint8, what string, change func(*state, *leader)) {
	if possible {
		m.next = m.from
		change(&m.next, &m.next.leaders[who])
		m.visit(who, what)
	}
}

func (m *model) expand(s state) {
	m.from = s
	m.step(true, s.term, "sees time pass", m.tick)
	m.step(s.committed.split && s.committed.version == 0, s.term, "sees another shard write", func(s *state, _ *leader) { s.committed.version++ })
	m.electionSteps()
	if !s.lost {
		m.commitSteps()
		m.proposalSteps()
	}
	for i := range s.term + 1 {
		m.roundSteps(i)
	}
}

func (m *model) tick(s *state, _ *leader) {
	down := func(timer *uint8) { *timer -= min(*timer, 1) }
	down(&s.recovery)
	for i := range s.leaders {
		l := &s.leaders[i]
		down(&l.wait)
		down(&l.round.lease)
		if m.mutant != frozenClock {
			down(&l.lease)
		}
	}
}

func (m *model) electionSteps() {
	from := &m.from
	more := int(from.term)+1 < len(from.leaders)
	m.step(more && from.recovery == 0, from.term+1, "is elected", func(s *state, l *leader) {
		m.outdate(s)
		m.depose(&s.leaders[s.term])
		s.term, s.lost = s.term+1, false
		*l = leader{phase: elected, wait: holdTicks}
		if m.mutant == noMargin {
			l.wait = leaseTicks
		}
	})
	m.step(more && !from.lost, from.term, "loses its quorum, and the survivor lacks the switch", func(s *state, _ *leader) {
		s.lost, s.committed.leased, s.tail = true, false, [3]entry{}
		if m.mutant != hastyRecovery {
			s.recovery = holdTicks
		}
	})
}

// depose forgets what can no longer lead to a read, which keeps the search small.
func (m *model) depose(l *leader) {
	if !l.enabled {
		*l = leader{}
	}
	if !l.round.confirmed {
		l.round = round{}
	}
}

func (m *model) commitSteps() {
	who := m.from.term
	newest := &m.from.leaders[who]
	m.step(m.from.tail[0] != none, who, "commits an entry", func(s *state, l *leader) {
		e := s.tail[0]
		s.tail = [3]entry{s.tail[1], s.tail[2]}
		s.committed.apply(e)
		if l.phase == elected { // it is a predecessor's, who does not hear of that
			return
		}
		l.known.apply(e)
		if e == write {
			l.writes--
		}
		l.enabled = l.enabled || e == on
	})
	m.step(newest.phase == elected, who, "applies its first entry", func(s *state, l *leader) {
		if !s.committed.leased || m.mutant == noWait || m.mutant == earlyLook && !l.known.leased {
			l.wait = 0
		}
		l.phase, l.known, s.tail = waiting, s.committed, [3]entry{}
	})
	m.step(newest.phase == waiting && newest.wait == 0, who, "becomes ready", func(_ *state, l *leader) { l.phase = ready })
}

// proposalSteps leaves out deposed leaders, whose proposals are never committed.
func (m *model) proposalSteps() {
	who, end := m.from.term, slices.Index(m.from.tail[:], none)
	propose := func(e entry, early bool, what string, before func(*state, *leader)) {
		phase := m.from.leaders[who].phase
		m.step((phase == ready || phase == waiting && early) && end >= 0 && m.from.proposals > 0, who, what, func(s *state, l *leader) {
			before(s, l)
			s.tail[end] = e
			s.proposals--
		})
	}
	giveUpUnless := func(mu mutant) func(*state, *leader) {
		return func(s *state, l *leader) {
			if m.mutant != mu {
				l.enabled = false
				m.outdate(s)
			}
		}
	}
	propose(write, false, "proposes a write", func(_ *state, l *leader) { l.writes++ })
	propose(on, false, "proposes on", func(_ *state, l *leader) { l.enabled = l.enabled || m.mutant == useBeforeCommit })
	propose(off, m.mutant == offWhileWaiting, "proposes off", giveUpUnless(useAfterOff))
	propose(split, m.mutant == splitWhileWaiting, "proposes a split", giveUpUnless(splitKeepsLease))
}

func (m *model) outdate(s *state) {
	for i, e := range s.tail {
		if e == on && m.mutant != anySwitchEnables {
			s.tail[i] = outdatedOn
		}
	}
}

func (m *model) roundSteps(who uint8) {
	from := &m.from.leaders[who]
	majority := who == m.from.term && !m.from.lost || m.mutant == noQuorum
	m.step(from.phase == ready && majority && !from.round.open, who, "begins a round", func(_ *state, l *leader) {
		l.round = round{open: true, lease: leaseTicks + driftTicks}
	})
	m.step(from.round.open && majority, who, "is confirmed by the voters", func(_ *state, l *leader) { l.round.confirmed = true })
	m.step(from.round.confirmed, who, "receives their answers", func(_ *state, l *leader) {
		if m.mutant == countFromAnswer {
			l.round.lease = leaseTicks
		}
		l.lease, l.round = max(l.lease, l.round.lease), round{}
	})
}
