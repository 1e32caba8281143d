package txnmodel

// This file has the steps of one replica in a check, and the faults of replicas.

type checkPhase uint8

const (
	notBegun     checkPhase = iota
	current                 // it has applied all that was committed when it was asked
	locksNoted              // it reads the history next
	awaitingLock            // it has found nothing but a lock
	passed
)

// slotCheck is the check of one slot.
type slotCheck struct {
	phase  checkPhase
	holder uint8 // the call, counted from 1, whose lock was noted and is still held

	// After a split or merge, the replica has none of the slot's locks and gets none of its changes.
	moved      bool
	lastChange uint8
}

// changeHistory is what the change buffers and the history files know.
type changeHistory struct {
	last     [slots]uint8 // the version of each slot's last change, or 0 if that is lost
	lostUpTo [slots]uint8
	withheld [slots]uint8 // only with releasePrecedesAppend: a change that is not appended yet
}

// replicaState is the state at which a replica has stopped applying entries.
type replicaState struct {
	exists              bool
	version, lastChange [slots]uint8
	writeLocked         slotSet
}

func (m *model) checkSteps(i, slot int) {
	r := &m.from.calls[i].scan
	now, next := r.checks[slot], &m.next.calls[i].scan.checks[slot]
	switch {
	case now.phase == passed, r.failed:
	case now.phase == notBegun:
		m.must("has a current replica of", slot, func() { next.phase = current })
		if m.laggardPasses(i, slot) {
			m.may("passes on a lagging replica of", slot, func() { next.phase = passed })
		}
	case now.moved && m.mutant != rangeCheckIgnoresMove:
		m.must("is refused by the former owner of", slot, func() { *next = slotCheck{} })
	case m.mutant == historyPrecedesLocks && now.phase == current:
		m.must("reads the history of", slot, func() { m.continueIf(!m.changed(i, slot), i, slot, locksNoted) })
	case m.mutant == historyPrecedesLocks:
		m.must("notes the locks of", slot, func() { m.continueIf(m.writer(slot, i) == noCall, i, slot, passed) })
	case now.phase == current:
		m.must("notes the locks of", slot, func() {
			next.phase = locksNoted
			if !now.moved && m.mutant != rangeCheckIgnoresLocks {
				next.holder = uint8(m.writer(slot, i) + 1)
			}
		})
	case now.phase == awaitingLock && now.holder != 0:
		m.offer(!m.faultless && m.mutant != waitUnbounded, "stops waiting for", slot, func() { m.failCheck(i) })
	case now.phase == awaitingLock && m.mutant == historyNotReadAgain:
		m.must("has waited for", slot, func() { next.phase = passed })
	case m.calls[i].ifEmpty && !r.second:
		m.must("looks for the key", slot, func() { m.lookForKey(i, slot) })
	case m.calls[i].ifEmpty && m.from.history.last[slot] > r.token[slot]: // no scenario deletes an absent key
		m.must("finds a later put of", slot, func() { m.next.calls[i].scan = notEmptyAt(slot) })
	default:
		m.must("reads the history of", slot, func() {
			if m.changed(i, slot) {
				m.failCheck(i)
			} else {
				m.passOrWait(i, slot)
			}
		})
	}
}

// changed reports whether the replica finds a change or a gap after the token.
func (m *model) changed(i, slot int) bool {
	r, h := &m.from.calls[i].scan, &m.from.history
	switch {
	case m.mutant == contentsCompared:
		return m.from.stored[slot] != r.seen[slot]
	case r.checks[slot].moved:
		return r.checks[slot].lastChange > r.token[slot]
	}
	return h.last[slot] > r.token[slot] || h.lostUpTo[slot] > r.token[slot] && m.mutant != gapIgnored
}

func (m *model) lookForKey(i, slot int) {
	r := &m.next.calls[i].scan
	if m.visible(slot) != 0 && (r.checks[slot].holder == 0 || m.mutant == lockedKeyCounts) {
		*r = notEmptyAt(slot)
		return
	}
	r.token[slot] = m.from.version[slot]
	m.passOrWait(i, slot)
}

// notEmptyAt returns the state of a comparison that a key has made false.
func notEmptyAt(slot int) (r rangeRead) {
	r.seen[slot], r.checks[slot].phase = 1, passed
	return r
}

// passOrWait follows a step that has found nothing. The order of the calls is that of their attempt IDs.
func (m *model) passOrWait(i, slot int) {
	check := &m.next.calls[i].scan.checks[slot]
	if check.holder == 0 {
		*check = slotCheck{phase: passed}
		return
	}
	mayWait := m.calls[i].kind != transaction || i < int(check.holder)-1 && m.mutant != nobodyWaits || m.mutant == everybodyWaits
	m.continueIf(mayWait, i, slot, awaitingLock)
}

func (m *model) continueIf(ok bool, i, slot int, phase checkPhase) {
	m.next.calls[i].scan.checks[slot].phase = phase
	if !ok {
		m.failCheck(i)
	}
}

// failCheck ends a call without an effect. Its client starts over, which is another call.
func (m *model) failCheck(i int) {
	m.next.calls[i].scan = rangeRead{opened: m.calls[i].span, failed: true}
}

// laggardPasses reports whether the lagging replica may answer a check, and finds nothing. Whatever it
// finds fails the check or has it catch up, so those cases need no steps of their own.
func (m *model) laggardPasses(i, slot int) bool {
	r, lag := &m.from.calls[i].scan, &m.from.laggard
	if !lag.exists || !r.oneShard && m.mutant != replicaNotCurrent {
		return false
	}
	needed := r.viewed[slot]
	switch m.mutant {
	case viewNotAwaited:
		needed = 0
	case pageAwaitsFirstToken:
		needed = r.token[slot]
	}
	return lag.version[slot] >= needed && !lag.writeLocked.has(slot) && lag.lastChange[slot] <= r.token[slot]
}

// replicaSteps offers to lose history, as a purge, a snapshot or a full buffer does, and to fall behind.
func (m *model) replicaSteps() {
	s, h := &m.next, &m.next.history
	for slot := range slots {
		if m.from.left.gaps > 0 && m.from.history.last[slot] != 0 {
			m.may("loses the history of", slot, func() {
				s.left.gaps--
				h.last[slot], h.lostUpTo[slot] = 0, s.version[slot]
			})
		}
		if version := m.from.history.withheld[slot]; version != 0 {
			m.must("appends the change of", slot, func() { h.last[slot], h.withheld[slot] = max(h.last[slot], version), 0 })
		}
	}
	if m.lagging && !m.from.laggard.exists {
		m.may("has a replica fall behind", noSlot, func() {
			s.laggard = replicaState{exists: true, version: s.version, lastChange: h.last}
			for slot := range slots {
				if m.writeLocked(slot) {
					s.laggard.writeLocked |= only(slot)
				}
			}
		})
	}
}

// moveChecks takes slots away from the replicas that are checking them.
func (s *state) moveChecks(moved slotSet) {
	for i := range s.calls {
		for slot := range moved.all {
			if c := &s.calls[i].scan.checks[slot]; c.phase != notBegun && c.phase != passed && !c.moved {
				c.moved, c.holder, c.lastChange = true, 0, s.history.last[slot]
			}
		}
	}
}
