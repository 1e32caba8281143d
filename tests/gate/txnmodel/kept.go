package txnmodel

// This file has the readers whose views the nodes keep (docs/design/snapshots.md). A kept view is the call's seen.

// offerWindow offers the steps that end the window of each slot which the first check leaves out, and
// reports whether it has any left.
func (m *model) offerWindow(i int) (unfinished bool) {
	r, next := &m.from.calls[i].scan, &m.next.calls[i].scan
	for slot := range (m.calls[i].window & r.opened).all {
		switch now := r.checks[slot]; {
		case now.phase == passed:
			continue
		case now.moved && m.mutant != rangeCheckIgnoresMove:
			m.must("is refused by the former owner of", slot, func() { next.checks[slot] = slotCheck{} })
		case now.phase == notBegun:
			m.must("notes all locks of", slot, func() {
				next.checks[slot] = slotCheck{phase: awaitingLock, holder: uint8(m.writer(slot, i) + 1)}
			})
		case now.holder != 0 && m.mutant != windowIgnoresLocks:
			m.offer(!m.faultless, "stops waiting for", slot, func() { m.failCheck(i) })
		default:
			m.must("ends the window of", slot, func() {
				next.changedInWindow = r.changedInWindow || m.changed(i, slot)
				if m.calls[i].kind == reconciling && m.changed(i, slot) {
					m.next.reconciler.stale |= only(slot)
				}
				next.checks[slot] = slotCheck{phase: passed}
			})
		}
		unfinished = true
	}
	return unfinished
}

// keptSteps offers to finish on the kept views. They may be gone instead, which scanSteps covers.
func (m *model) keptSteps(i int) {
	now := &m.from.calls[i].scan
	m.may("reads its next page from the kept views", noSlot, func() {
		seen := now.seen
		for slot := range m.calls[i].laterPage.all {
			if m.mutant == lostViewUnnoticed {
				seen[slot] = m.visible(slot)
			}
		}
		m.next.reply(i, answer{read: seen})
		m.next.calls[i].scan = rangeRead{opened: now.opened}
	})
}
