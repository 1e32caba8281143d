package leasemodel

// timeSteps lets a tick pass on all clocks, or on all but one.
func (m *model) timeSteps() {
	m.step(actor{}, "a tick passes", func(s *state) { m.tick(s, actor{}) })
	for i := range uint8(2) {
		for _, slow := range [...]actor{{"client", i}, {"leader", i}} {
			if slow.role == "leader" || m.from.clients[i].steady == 0 || m.mutant == frozenClientClock {
				m.step(slow, "misses a tick", func(s *state) { m.tick(s, slow) })
			}
		}
	}
}

func (m *model) tick(s *state, slow actor) {
	for i := range uint8(2) {
		if slow != (actor{"leader", i}) {
			s.tickLeader(i)
		}
		m.tickClient(s, i, slow != actor{"client", i})
	}
}

func (s *state) tickLeader(i uint8) {
	countDown(&s.leaders[i].grace)
	for j := range s.streams {
		if st := &s.streams[j]; st.leader == i && countDown(&st.holder.left) {
			st.holder.drop()
		}
	}
}

func (m *model) tickClient(s *state, i uint8, advances bool) {
	running := false
	advance := func(timer *uint8) (expired bool) {
		expired = advances && countDown(timer)
		running = running || *timer > 0
		return expired
	}
	for j := range s.streams {
		if st := &s.streams[j]; st.client == i {
			advance(&st.renewal.left)
			if advance(&st.held.left) && m.mutant == cachedClock {
				st.held.unnoticed = true
			}
		}
	}
	for j := range s.gets {
		if g := &s.gets[j]; s.streams[g.stream].client == i {
			advance(&g.left)
		}
	}
	switch c := &s.clients[i]; {
	case !running: // The assumption concerns only intervals that the client measures.
		c.steady = 0
	case advances:
		countDown(&c.steady)
	default:
		c.steady = leaseTicks
	}
}

// countDown advances a timer and reports whether it has just expired.
func countDown(timer *uint8) bool {
	if *timer == 0 {
		return false
	}
	*timer--
	return *timer == 0
}

// hold is how long leaders honor a lease.
func (m *model) hold() uint8 {
	if m.mutant == noClockMargin {
		return leaseTicks
	}
	return holdTicks
}
