package leasemodel

import "slices"

// raftSteps are the election of the second leader, and the writes of a shard that has taken the key.
func (m *model) raftSteps() {
	if m.from.term == 0 && m.from.left.failovers > 0 {
		m.step(actor{"leader", 1}, "is elected", func(s *state) {
			if s.term = 1; m.mutant != noGracePeriod {
				s.leaders[1].grace = m.hold()
			}
		})
	}
	if m.from.committed.moved && m.from.left.writes > 0 {
		m.step(actor{}, "another shard commits a write", func(s *state) {
			s.left.writes--
			s.committed.version++
		})
	}
}

func (m *model) leaderSteps(i uint8) {
	if i > m.from.term {
		return
	}
	who, l := actor{"leader", i}, &m.from.leaders[i]
	if l.opened || m.mutant == gateBeforeOpen {
		m.writeSteps(i)
	}
	if !l.opened {
		m.step(who, "opens its table", func(s *state) { s.leaders[i].open(s.committed) })
		return
	}
	m.prefixSteps(i)

	// A deposed leader's entries can still be committed, but only before its successor's first entry.
	if e := l.log[l.commits]; e != none && (i == 1 || !m.from.leaders[1].opened) {
		m.step(who, commitStep[e], func(s *state) {
			s.committed.apply(e)
			s.leaders[i].commits++
		})
	}
	if l.commits > 0 {
		m.step(who, "applies an entry", func(s *state) {
			if s.leaders[i].applyNext(); m.mutant == revokeAfterApply {
				s.revoke(i)
			}
		})
	}
	// Table.Close may come long after the election, or before it if the leader is muted.
	if i == 0 && !l.closed && m.from.left.failovers > 0 {
		m.step(who, "closes its table", func(s *state) {
			s.leaders[i].closed = true
			for j := range s.streams {
				if s.streams[j].leader == i {
					s.streams[j].holder.drop()
				}
			}
		})
	}
}

var commitStep = [...]string{
	put: "commits a write", forgottenPut: "commits a write", putWithTTL: "commits a write with a TTL",
	addPrefix: "commits the prefix", removePrefix: "commits the removal of the prefix",
	sweep: "commits a sweep", split: "commits a split",
}

// writeSteps is Table.Admit for a write. A blocked write may come back at any time.
func (m *model) writeSteps(i uint8) {
	who, l := actor{"leader", i}, &m.from.leaders[i]
	if l.applied.ttl && !slices.Contains(l.log[:], sweep) {
		m.step(who, "proposes a sweep", func(s *state) { s.leaders[i].propose(sweep) })
	}
	if m.from.left.writes == 0 {
		return
	}
	if l.guarded {
		if m.mutant != revokeAfterApply && m.from.anyHolder(i, func(h holder) bool { return h.registered }) {
			m.step(who, "blocks a write and revokes the key", func(s *state) { s.revoke(i) })
			return
		}
		if l.inGrace() || l.closed && m.mutant != closedTableAdmitsWrites {
			return
		}
	}
	admit := func(what string, e entry) {
		m.step(who, what, func(s *state) {
			s.left.writes--
			s.leaders[i].propose(e)
		})
	}
	admit("admits a write", put)
	if m.from.left.ttl {
		admit("admits a write with a TTL", putWithTTL)
	}
	if m.mutant == deadlineEndsWrite {
		admit("admits a write and forgets it at its deadline", forgottenPut)
	}
}

// prefixSteps is Table.beginPrefixChange, and the split that waits for Table.Released. A prefix may be
// wanted or idle at any time.
func (m *model) prefixSteps(i uint8) {
	who, l := actor{"leader", i}, &m.from.leaders[i]
	if m.from.left.splits > 0 && !l.closed && (!l.guarded || m.mutant == splitWithoutRelease) {
		m.step(who, "proposes a split", func(s *state) {
			s.left.splits--
			s.leaders[i].propose(split)
		})
	}
	if m.from.left.prefixChanges == 0 {
		return
	}
	if !l.granting {
		m.step(who, "proposes the prefix", func(s *state) {
			s.left.prefixChanges--
			s.leaders[i].propose(addPrefix)
			s.leaders[i].guarded, s.leaders[i].granting = true, m.mutant == grantBeforePrefixApplied
		})
	}
	switch {
	case !l.guarded:
	case l.closed && m.mutant != closedTableRemovesPrefix:
	case l.inGrace() && m.mutant != removalDuringGrace:
	case m.from.anyHolder(i, func(h holder) bool { return h.left > 0 }) && m.mutant != removalDespiteLeases:
	default:
		m.step(who, "proposes the removal of the prefix", func(s *state) {
			s.left.prefixChanges--
			s.leaders[i].propose(removePrefix)
			s.leaders[i].granting = false
		})
	}
}

// open is Table.Open, after the leader's first entry is applied.
func (l *leader) open(committed shard) {
	l.opened, l.applied = true, committed
	l.inherited, l.granting, l.guarded = committed.prefix, committed.prefix, committed.prefix
}

func (l *leader) inGrace() bool { return l.inherited && l.grace > 0 }

func (l *leader) propose(e entry) { l.log[slices.Index(l.log[:], none)] = e }

func (l *leader) inFlight(a, b entry) bool {
	return slices.Contains(l.log[:], a) || slices.Contains(l.log[:], b)
}

// applyNext applies the oldest committed entry and calls Table.Applied.
func (l *leader) applyNext() {
	l.applied.apply(l.log[0])
	copy(l.log[:], l.log[1:])
	l.log[len(l.log)-1] = none
	l.commits--
	if !l.inFlight(addPrefix, removePrefix) {
		l.granting, l.guarded = l.applied.prefix, l.applied.prefix
	}
}

func (s *state) anyHolder(leader uint8, has func(holder) bool) bool {
	return slices.ContainsFunc(s.streams[:], func(st stream) bool { return st.leader == leader && has(st.holder) })
}

// revoke is Table.revoke.
func (s *state) revoke(leader uint8) {
	for j := range s.streams {
		if st := &s.streams[j]; st.leader == leader && st.holder.registered && !st.holder.revoked {
			st.holder.revoked, st.revoke = true, st.holder.callback
		}
	}
}

// remove ends the callback.
func (h *holder) remove() { h.registered, h.granted, h.revoked = false, false, false }

// drop ends the lease.
func (h *holder) drop() { *h = holder{lease: h.lease, callback: h.callback} }
