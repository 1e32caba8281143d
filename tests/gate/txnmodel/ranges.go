package txnmodel

// This file has consistent scans, and the ranges of transactions (docs/design/snapshots.md).

// rangeRead is the state of a call that reads a range.
type rangeRead struct {
	opened   slotSet      // the slots whose views are open
	seen     values       // what the views, or the checks of Empty, have found
	token    [slots]uint8 // the versions of the first views
	viewed   [slots]uint8 // the versions of the latest views
	oneShard bool         // a single view has served the scan
	second   bool         // the call is at its later page, or at the second check of Empty
	failed   bool
	checks   [slots]slotCheck

	changedInWindow bool // what a later check will find, unless the history is lost
}

// unread returns the slots that the call has yet to open a view of.
func (m *model) unread(i int) slotSet {
	if m.calls[i].ifEmpty {
		return 0
	}
	return m.calls[i].span &^ m.from.calls[i].scan.opened
}

// viewSteps offers to open the view of each shard. Views ignore locks, which allows more behaviors.
func (m *model) viewSteps(i int) {
	s, unread := &m.next, m.unread(i)
	for first := range unread.all {
		part := m.from.arc(first) & unread
		m.must("opens a view of", part.first(), func() {
			s.start(i)
			r := &s.calls[i].scan
			r.opened |= part
			r.oneShard = m.calls[i].kind == scan && part == m.checked(i) && (!r.second || r.oneShard)
			for slot := range part.all {
				r.seen[slot], r.viewed[slot] = m.visible(slot), s.version[slot]
				if !r.second || m.mutant == pageUsesOwnToken {
					r.token[slot] = s.version[slot]
				}
			}
		})
	}
	if m.mutant == windowPrecedesLastView {
		m.offerWindow(i)
	}
	if m.mutant == checkPrecedesLastView {
		for slot := range m.from.calls[i].scan.opened.all {
			m.checkSteps(i, slot)
		}
	}
}

// visible returns a key's value as a range shows it. A key is due as soon as its expiry may start.
func (m *model) visible(slot int) uint8 {
	for i := range m.calls {
		if c := &m.calls[i]; m.mutant == dueKeysHidden && c.kind == expiry && c.mayWrite(slot) && m.mayStart(&m.from, i) {
			return 0
		}
	}
	return m.from.stored[slot]
}

// checked returns the slots of the call's current check.
func (m *model) checked(i int) slotSet {
	if c := &m.calls[i]; c.kind == scan && m.from.calls[i].scan.second {
		return c.laterPage
	}
	return m.calls[i].span &^ m.calls[i].window
}

// offerCheck offers the steps of the current check, and reports whether it has any left.
func (m *model) offerCheck(i int) (unfinished bool) {
	r := &m.from.calls[i].scan
	if r.oneShard && m.mutant == oneShardUnchecked || m.calls[i].holds && m.mutant == holdReplacesCheck {
		return false
	}
	for slot := range m.checked(i).all {
		m.checkSteps(i, slot)
		unfinished = unfinished || r.checks[slot].phase != passed
	}
	return unfinished
}

// scanSteps offers the steps of a consistent scan whose views are open.
func (m *model) scanSteps(i int) {
	now, next := &m.from.calls[i].scan, &m.next.calls[i].scan
	windowOpen := !now.failed && m.offerWindow(i)
	switch later := m.calls[i].laterPage; {
	case now.failed, m.offerCheck(i), windowOpen:
	case now.changedInWindow && m.mutant != windowUnchecked:
		m.must("finds a change in its window", noSlot, func() { m.failCheck(i) })
	case later != 0 && !now.second:
		m.keptSteps(i)
		m.must("asks for its next page", noSlot, func() {
			next.second, next.checks = true, [slots]slotCheck{}
			next.opened &^= later
		})
	default:
		m.must("returns its items", noSlot, func() {
			m.next.reply(i, answer{read: now.seen})
			*next = rangeRead{opened: now.opened}
		})
	}
}

// offerValidation offers the checks of a transaction that has all its locks, and reports whether its
// commit must wait for them.
func (m *model) offerValidation(now, next txn) bool {
	r := &now.calls[now.index].scan
	switch {
	case now.call.span == 0, now.decision().failed:
		return false
	case r.failed:
		m.must("gives up after its check", noSlot, func() { next.phase = refused })
	case m.offerCheck(now.index):
	case now.call.ifEmpty && !r.second && m.mutant != emptyCheckedOnce:
		m.must("begins its second check", noSlot, func() { next.calls[now.index].scan = rangeRead{second: true, token: r.token} })
	default:
		return false
	}
	return true
}

// validating reports whether a coordinator is between the start of a check and the end of its commit.
func (s *state) validating() bool {
	for i := range s.calls {
		p := &s.calls[i]
		if p.attempts[0].phase == preparing && p.scan.checks != [slots]slotCheck{} {
			return true
		}
	}
	return false
}
