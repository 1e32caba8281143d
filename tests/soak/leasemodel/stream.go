package leasemodel

// streamSteps are the revocations, acknowledgements and releases of a stream, and its failure. What
// the client sent before the stream broke may still arrive.
func (m *model) streamSteps(i uint8) {
	st := &m.from.streams[i]
	client, leader := actor{"client", st.client}, actor{"leader", st.leader}
	step := func(possible bool, who actor, what string, change func(s *state, st *stream)) {
		if possible {
			m.step(who, what, func(s *state) { change(s, &s.streams[i]) })
		}
	}

	// Cache.Revoke and Held.Notice, and then Holder.Acknowledge.
	step(st.revoke != 0 && !st.broken, client, "acknowledges the revocation", func(s *state, st *stream) {
		s.clients[st.client].stream, s.clients[st.client].lease = 0, 0
		for j := range s.gets {
			if g := &s.gets[j]; g.phase != idle && s.streams[g.stream].client == st.client {
				g.overtaken = m.mutant != pendingReadsNotMarked
			}
		}
		st.acknowledge, st.revoke = st.revoke, 0
	})
	step(st.acknowledge != 0, leader, "receives the acknowledgement", func(_ *state, st *stream) {
		if st.acknowledge == st.holder.callback {
			st.holder.remove()
		}
		st.acknowledge = 0
	})

	// Either side may end a whole lease: lease.revokeAll or Held.release.
	mayEnd := m.from.left.endings > 0
	step(mayEnd && st.holder.left > 0 && !st.holder.ending, leader, "revokes the lease", func(s *state, st *stream) {
		s.left.endings--
		st.holder.ending, st.end = true, st.holder.lease
	})
	step(st.end != 0 && !st.broken, client, "acknowledges the end of the lease", func(_ *state, st *stream) {
		if st.held.find(st.end) {
			st.held = held{lease: st.end, ended: true}
		}
		st.release, st.end = st.end, 0
	})
	step(mayEnd && st.held.lease != 0 && !st.held.ended && !st.broken, client, "releases the lease", func(s *state, st *stream) {
		s.left.endings--
		st.held, st.release = held{lease: st.held.lease, ended: true}, st.held.lease
	})
	step(st.release != 0, leader, "drops the returned lease", func(_ *state, st *stream) {
		if st.release == st.holder.lease {
			st.holder.drop()
		}
		st.release = 0
	})

	step(m.from.left.breaks > 0 && !st.broken, client, "loses its stream", func(s *state, st *stream) {
		s.left.breaks--
		if st.broken = true; m.mutant == breakEndsCallbacks {
			st.holder.drop()
		}
	})
}

// renewalSteps advances the renewal of a stream's lease.
func (m *model) renewalSteps(i uint8) {
	st := &m.from.streams[i]
	client, leader := actor{"client", st.client}, actor{"leader", st.leader}
	advance := func(who actor, what string, to phase, change func(s *state, st *stream) (goesOn bool)) {
		m.step(who, what, func(s *state) {
			if s.streams[i].renewal.phase = to; !change(s, &s.streams[i]) {
				s.streams[i].renewal = renewal{}
			}
		})
	}
	switch r := st.renewal; r.phase {
	case idle: // Held.Renew
		if m.from.left.renewals > 0 && st.held.lease != 0 && !st.held.ended && !st.broken {
			advance(client, "sends a renewal", sent, func(s *state, st *stream) bool {
				s.left.renewals--
				st.renewal.lease, st.renewal.left = st.held.lease, leaseTicks
				return true
			})
		}
	case sent: // Holder.Renew
		advance(leader, "receives the renewal", claimed, func(_ *state, st *stream) bool {
			h := &st.holder
			ok := h.lease == r.lease && !h.ending && (h.left > 0 || m.mutant == expiredLeaseRenewed)
			if ok {
				h.left = m.hold()
			}
			return ok
		})
	case claimed:
		if m.from.roundSucceeds(st.leader) || m.mutant == renewWithoutRound {
			advance(leader, "confirms its term for the renewal", confirmed, func(*state, *stream) bool { return true })
		}
	case confirmed: // Renewal.Confirm
		advance(leader, "answers the renewal", answered, func(s *state, st *stream) bool {
			return !s.leaders[st.leader].closed || m.mutant == closedTableConfirms
		})
	case answered: // Held.Notice
		advance(client, "extends its lease", idle, func(_ *state, st *stream) bool {
			if !st.broken && st.held.lease == r.lease {
				m.extend(&st.held, r.left)
			}
			return false
		})
	}
}
