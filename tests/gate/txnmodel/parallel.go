package txnmodel

// This file has the first phase of a parallel attempt. The rest is that of an ordered one.

func (t txn) beginParallel() {
	t.begin()
	if t.phase == preparing {
		t.phase = gathering
	}
}

// sendAll does not wait for the begin.
func (t txn) sendAll() {
	t.leave(t.index)
	t.start(t.index)
	t.phase = gathering
}

// gatherSteps offers the begin and the prepares in any order.
func (m *model) gatherSteps(now, next txn) {
	rest := now.call.keys() &^ now.voted
	if rest == 0 {
		m.must("has all votes", noSlot, func() { next.phase, next.fenced = preparing, false })
		return
	}
	home := now.call.keys().first()
	giveUp := func() { next.phase, next.fenced, next.latePrepares = refused, false, rest&^only(home) }
	m.offer(rest&m.silent != 0, "gives up on its votes", noSlot, giveUp)
	for slot := range (rest &^ m.silent).all {
		switch {
		case now.mustWait(only(slot)) && m.mutant == parallelWaits:
		case now.mustWait(only(slot)) && m.mutant == fallbackKeepsID && now.record == pending:
			m.must("continues in order after a conflict on", slot, func() {
				next.phase, next.voted, next.releases = preparing, only(home), true
			})
		case now.mustWait(only(slot)), slot == home && (now.fenced || now.resolving()):
			m.must("falls back at", slot, giveUp)
		case slot != home:
			m.must("prepares early", slot, func() { next.vote(slot) })
		case now.calls[now.index].recorded:
			m.must("finds the recorded answer", noSlot, func() {
				giveUp()
				next.reply(now.index, now.calls[now.index].record)
			})
		default:
			m.must("begins at", slot, func() {
				next.record = pending
				next.vote(slot)
			})
		}
	}
}
