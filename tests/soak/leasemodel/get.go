package leasemodel

import "slices"

// getSteps advances a get that asks for a lease. A get that is refused simply ends.
func (m *model) getSteps(i int) {
	g := m.from.gets[i]
	st := &m.from.streams[g.stream]
	client, leader, l := actor{"client", st.client}, actor{"leader", st.leader}, &m.from.leaders[st.leader]
	advance := func(who actor, what string, change func(s *state, g *get) (goesOn bool)) {
		m.step(who, what, func(s *state) {
			if s.gets[i].phase++; !change(s, &s.gets[i]) {
				s.gets[i] = get{}
			}
		})
	}
	switch g.phase {
	case idle:
		if m.from.left.gets == 0 || slices.Index(m.from.gets[:], get{}) != i {
			return
		}
		for j := range m.streams {
			if to := &m.from.streams[j]; !to.broken {
				advance(actor{"client", to.client}, "sends a get", func(s *state, g *get) bool {
					s.left.gets--
					g.stream, g.left = j, leaseTicks
					return true
				})
			}
		}
	case sent:
		advance(leader, "claims the key", func(s *state, g *get) bool {
			return m.mutant == registerAfterReading || m.claim(s, g)
		})
	case claimed:
		if m.from.roundSucceeds(st.leader) {
			advance(leader, "confirms its term for the get", func(*state, *get) bool { return true })
		}
		advance(leader, "fails the get", func(s *state, g *get) bool { return m.settle(s, g, false) })
	case confirmed:
		advance(leader, "reads the key", func(_ *state, g *get) bool {
			g.saw = shard{version: l.applied.version, ttl: l.applied.ttl, moved: l.applied.moved}
			return true
		})
	case read:
		advance(leader, "settles the claim", func(s *state, g *get) bool {
			return (m.mutant != registerAfterReading || m.claim(s, g)) && m.settle(s, g, true)
		})
	case answered:
		advance(client, "receives the grant", func(s *state, g *get) bool {
			return !st.broken && m.granted(&s.streams[g.stream].held, g)
		})
	case received: // Read.End
		advance(client, "caches the answer", func(s *state, g *get) bool {
			if c := &s.clients[st.client]; g.saw.version >= c.version {
				if c.version, c.stream, c.lease = g.saw.version, g.stream, g.lease; g.overtaken {
					c.stream, c.lease = 0, 0
				}
			}
			return false
		})
	}
}

// roundSucceeds reports whether a ReadIndex round on a leader's node can succeed. Once its table is
// closed, the round may be that of a later leadership on the same node.
func (s *state) roundSucceeds(leader uint8) bool { return s.term == leader || s.leaders[leader].closed }

// claim is Table.register.
func (m *model) claim(s *state, g *get) bool {
	st := &s.streams[g.stream]
	h, l := &st.holder, &s.leaders[st.leader]
	switch {
	case !l.granting, l.closed, h.ending:
		return false
	case l.inFlight(put, putWithTTL) && m.mutant != claimIgnoresWrites:
		return false
	case s.anyHolder(st.leader, func(h holder) bool { return h.revoked }):
		return false
	}
	if h.left == 0 {
		h.lease++
	}
	if !h.registered {
		h.callback, h.registered = h.callback+1, true
	}
	h.left, g.lease, g.callback = m.hold(), h.lease, h.callback
	return true
}

// settle is Claim.Settle. Closing the table has removed the callback.
func (m *model) settle(s *state, g *get, wasRead bool) (granted bool) {
	h := &s.streams[g.stream].holder
	if !h.registered || h.callback != g.callback {
		return false
	}
	granted = wasRead && !g.saw.moved && (!g.saw.ttl || m.mutant == leaseDespiteTTL) && !h.revoked
	if h.granted = h.granted || granted; !h.granted {
		h.remove()
	}
	g.callback = 0
	return granted
}

// granted is Held.Granted.
func (m *model) granted(h *held, g *get) bool {
	if !h.find(g.lease) || h.ended {
		return false
	}
	m.extend(h, g.left)
	g.left = 0
	return true
}

// find is Held.find. A newer lease ends the older one.
func (h *held) find(lease uint8) bool {
	if lease > h.lease {
		*h = held{lease: lease}
	}
	return lease == h.lease
}

// extend is Lease.Extend, which also revives a lease that has lapsed.
func (m *model) extend(h *held, left uint8) {
	if m.mutant == countFromReceipt {
		left = leaseTicks
	}
	if !h.ended {
		h.left = max(h.left, left)
	}
}
