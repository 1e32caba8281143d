package txnmodel

import "slices"

// This file has holds, which delay the writers of a range for a call that reads it.

type holdPhase uint8

const (
	noHold holdPhase = iota
	requested
	granted
	ended
)

// holdSteps offers the steps of a call's hold, and reports whether the call may proceed.
func (m *model) holdSteps(i int) bool {
	now, next := &m.from.calls[i], &m.next.calls[i]
	switch now.hold {
	case noHold:
		m.must("asks for a hold", noSlot, func() { next.hold = requested })
	case requested:
		if !m.beingWritten(m.calls[i].span) || m.mutant == holdGrantedAtOnce {
			m.must("is granted its hold", noSlot, func() { next.hold = granted })
		}
	case granted:
		expires := !m.faultless && m.mutant != holdNeverExpires
		m.offer(now.answered || now.scan.failed || expires, "has its hold end", noSlot, func() { next.hold = ended })
	}
	return now.hold >= granted
}

// beingWritten reports whether a write to the range has passed the holds, and has not ended.
func (m *model) beingWritten(span slotSet) bool {
	for i := range m.calls {
		p := &m.from.calls[i]
		over := p.answered || p.attempts[0].phase == refused || p.attempts[0].phase == abandoned
		if p.admitted && !over && m.calls[i].written()&span != 0 {
			return true
		}
	}
	return false
}

// held reports whether a hold delays the writes of a call.
func (m *model) held(i int) bool {
	c := &m.calls[i]
	if c.holds && m.mutant != holderPassesOnlyItsHold || c.kind == expiry && m.mutant == expiryIgnoresHolds {
		return false
	}
	for j := range m.calls {
		if hold := m.from.calls[j].hold; j != i && (hold == requested || hold == granted) && m.calls[j].span&c.written() != 0 {
			return true
		}
	}
	return false
}

// needsAdmission reports whether a call that writes has yet to pass the holds.
func (m *model) needsAdmission(i int) bool {
	return !m.from.calls[i].admitted && slices.ContainsFunc(m.calls, func(c call) bool { return c.holds }) && m.calls[i].written() != 0
}

// admissionSteps lets a write pass the holds. One that is held may do so too, when it has waited enough.
func (m *model) admissionSteps(i int) {
	m.offer(!m.held(i), "passes the holds", noSlot, func() { m.next.calls[i].admitted = true })
}
