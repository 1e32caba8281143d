package txnmodel

// phase is the position of a coordinator in the protocol.
type phase uint8

const (
	unsent    phase = iota
	gathering       // the votes of a parallel attempt
	preparing
	resolving
	finished
	refused   // it has answered "not applied"
	abandoned // it has died or answered "outcome unknown", and its commit may still arrive
	repeating // only with commitRepeated: the commit was applied, but its answer was lost
)

type recordState uint8

const (
	noRecord recordState = iota
	pending
	committed
)

// attempt is everything that has one attempt id.
type attempt struct {
	// In the coordinator, and in its commit and resolves.
	delegated bool // the second shard decides
	failing   bool // it is outdated, and its failure has yet to be recorded
	phase     phase
	voted     slotSet
	votes     values
	versions  [slots]uint8

	// In the shard that decides.
	fenced      bool // an inquiry has found no record
	record      recordState
	recordSlots slotSet

	// In the participants.
	intents [slots]uint8 // the prepare version, or 0
	locks   slotSet      // the lock table, which is derived from the intents
	shared  slotSet      // those of the locks that are not exclusive

	// In the network. A resolve or release may arrive at any time, and any number of times.
	latePrepares slotSet
	resolves     bool
	releases     bool
	resolved     slotSet // the slots that have acknowledged a resolve
}

// txn is the view that a step has of one attempt.
type txn struct {
	*state
	*attempt
	call    *call
	index   int
	mutant  mutant
	sharing bool
}

func (t txn) home() slotSet { return t.arc(t.call.keys().first()) }

func (t txn) decision() answer {
	return t.call.evaluate(t.votes, t.voted, t.calls[t.index].scan.seen)
}

// unprepared returns the slots that still have to vote. After a failed compare, the coordinator stops
// as soon as it has the keys of the else branch.
func (t txn) unprepared() slotSet {
	if keys, _ := t.call.otherwise.keys(); t.decision().failed && keys&^t.voted == 0 {
		return 0
	}
	return t.call.keys() &^ t.voted
}

// resolving reports whether the home shard has a committed record of the request.
func (t txn) resolving() bool {
	for _, a := range t.calls[t.index].attempts {
		if a.record == committed && !a.delegated {
			return true
		}
	}
	return false
}

// mayBegin reports whether Begin would be applied or answered now, instead of waiting.
func (t txn) mayBegin() bool {
	p := &t.calls[t.index]
	if t.resolving() && t.mutant != retryAnsweredEarly {
		return false
	}
	return p.recorded || !t.mustWait(t.call.keys()&t.home())
}

func (t txn) begin() {
	t.start(t.index)
	t.leave(t.index)
	p := &t.calls[t.index]
	if !p.recorded && t.call.keys()&^t.home() == 0 && t.call.span == 0 {
		p.recorded, p.record = true, t.execute(t.call)
	}
	if p.recorded {
		t.phase = finished
		t.reply(t.index, p.record)
		return
	}
	t.phase, t.record = preparing, pending
	for slot := range (t.call.keys() & t.home()).all {
		t.vote(slot)
	}
}

func (t txn) prepare(slot int) {
	t.version[slot]++
	t.intents[slot] = t.version[slot]
	switch {
	case t.mutant == comparedKeysNotLocked && !t.call.mayWrite(slot):
	case t.mutant == absentKeysNotLocked && t.stored[slot] == 0:
	default:
		t.locks |= only(slot)
		t.shared |= only(slot) & t.sharable()
		t.noteOvertaking(slot)
	}
}

// vote is a prepare whose answer reaches the coordinator.
func (t txn) vote(slot int) {
	t.leave(t.index)
	t.prepare(slot)
	t.voted |= only(slot)
	t.votes[slot], t.versions[slot] = t.stored[slot], t.intents[slot]
}

// commit reports whether the home shard has accepted the decision.
func (t txn) commit() bool {
	p := &t.calls[t.index]
	if t.record != pending && t.mutant != commitWithoutRecord || p.recorded && t.mutant != commitIgnoresRetries {
		return false
	}
	p.recorded, p.record = t.mutant != commitNotRecorded, t.decision()
	for slot := range t.home().all {
		t.resolve(slot)
	}
	_, written := t.call.branch(t.decision().failed).keys()
	t.record, t.recordSlots, t.resolves = committed, written&^t.home(), true
	if t.recordSlots == 0 {
		t.forget()
	}
	return true
}

func (t txn) resolve(slot int) {
	if v := t.intents[slot]; v != 0 && (v == t.versions[slot] || t.mutant == prepareVersionIgnored) {
		before := t.history.last[slot]
		t.apply(slot, t.call.branch(t.decision().failed)[slot])
		if h := &t.history; t.mutant == releasePrecedesAppend {
			h.last[slot], h.withheld[slot] = before, h.last[slot]
		}
	}
	t.drop(slot)
}

func (t txn) drop(slot int) {
	if t.locks.has(slot) && t.call.mayWrite(slot) {
		t.wakeReads(slot)
	}
	t.intents[slot] = 0
	t.locks &^= only(slot)
	t.shared &^= only(slot)
}

func (t txn) forget() { t.record, t.recordSlots = noRecord, 0 }

func (t txn) abort() {
	t.forget()
	for slot := range t.home().all {
		t.drop(slot)
	}
}

// txnSteps offers the steps of attempt n of call i.
func (m *model) txnSteps(i, n int) {
	view := func(s *state) txn { return txn{s, &s.calls[i].attempts[n], &m.calls[i], i, m.mutant, m.sharing} }
	now, next := view(&m.from), view(&m.next)
	m.actor = actor{call: i, attempt: n + 1}
	if now.phase == unsent {
		retry := n > 0
		if retry && (!now.call.retried || !now.calls[i].started || now.calls[i].notApplied) {
			return
		}
		m.firstSteps(now, next, retry)
		m.outdatedSteps(now, next, n)
		return
	}
	m.outdatedSteps(now, next, n)
	switch {
	case now.delegated:
		m.delegatedSteps(now, next)
	case now.phase == gathering:
		m.gatherSteps(now, next)
	default:
		m.coordinatorSteps(now, next)
	}
	for slot := range now.call.keys().all {
		m.participantSteps(now, next, slot)
	}
	m.recoverySteps(now, next)
}

// firstSteps offers the ways in which an attempt can start.
func (m *model) firstSteps(now, next txn, retry bool) {
	own := now.call.keys() & now.home()
	spansShards := own != now.call.keys()
	mayBegin := now.mayBegin() && m.silent&own == 0
	if mayBegin {
		m.offer(!retry, "begins", noSlot, next.begin)
	} else {
		m.offerToQueue(next, own)
	}
	if m.orderedOnly {
		return
	}
	if mayBegin && spansShards {
		m.may("begins and then sends all its prepares", noSlot, next.beginParallel)
	}

	// Only a coordinator of 0.4.0 starts in the remaining ways.
	mixed := m.silent == 0 && now.call.span == 0
	if (mixed || m.mutant == secondShardDecides) && mayBegin && now.mayDelegate() {
		m.may("delegates", noSlot, next.delegate)
	}
	if (mixed || m.mutant == preparesPrecedeBegin) && spansShards {
		m.may("sends all its prepares", noSlot, next.sendAll)
	}
}

func (m *model) coordinatorSteps(now, next txn) {
	abandon := func() { next.phase, next.calls[now.index].inDoubt = abandoned, true }
	switch rest := now.unprepared(); {
	case now.phase == preparing && rest != 0:
		slot := rest.first()
		if m.mutant == checkPrecedesLastLock {
			m.offerCheck(now.index)
		}
		if m.mutant == preparesAwaitHolds && m.held(now.index) {
			return
		}
		if now.mustWait(only(slot)) {
			m.offerToQueue(next, only(slot))
		} else if !m.silent.has(slot) {
			m.must("prepares", slot, func() { next.vote(slot) })
			if now.left.duplicates > 0 {
				m.may("prepares, leaving a duplicate,", slot, func() {
					next.vote(slot)
					next.left.duplicates--
					next.latePrepares |= only(slot)
				})
			}
		}
		m.offer(m.silent.has(slot), "gives up on the prepare of", slot, func() {
			next.leave(now.index)
			next.phase = refused
			next.latePrepares |= only(slot)
		})

	case now.phase == preparing && m.offerValidation(now, next):

	case now.phase == preparing, now.phase == repeating:
		_, written := now.call.branch(now.decision().failed).keys()
		m.must("proposes its commit", noSlot, func() {
			next.phase = refused
			if m.mutant == readOnlySkipsCommit && written == 0 || next.commit() {
				next.phase = resolving
			}
		})
		m.may("loses track of its commit", noSlot, abandon)
		if m.mutant == commitRepeated {
			m.may("loses the answer to its commit", noSlot, func() {
				next.commit()
				next.phase = repeating
			})
		}

	case now.phase == resolving:
		// The answer does not wait for the slots that only have locks to release.
		if now.recordSlots&^now.resolved == 0 || m.mutant == answeredBeforeWrites {
			m.must("answers", noSlot, func() {
				next.phase = finished
				next.reply(now.index, now.decision())
			})
		}
		m.may("dies after its commit", noSlot, abandon)

	case now.phase == abandoned && !now.resolves:
		m.may("has its commit applied late", noSlot, func() { next.commit() })
	}
}

func (m *model) participantSteps(now, next txn, slot int) {
	if now.latePrepares.has(slot) && !now.mustWait(only(slot)) && !m.silent.has(slot) {
		m.may("has a late prepare applied to", slot, func() {
			next.latePrepares &^= only(slot)
			next.prepare(slot)
		})
	}
	if now.resolves && now.voted.has(slot) && (!now.delegated || slot != now.call.keys().first()) {
		// Only the slots of the record are resolved again until they acknowledge.
		needed := now.recordSlots &^ now.resolved & only(slot)
		m.offer(needed != 0, "resolves", slot, func() {
			next.resolve(slot)
			next.resolved |= needed
		})
		if m.mutant == resolveIgnoresArc && (now.starts &^ m.starts).has(slot) {
			m.may("is told by the former owner that it has resolved", slot, func() { next.resolved |= needed })
		}
	}
	if now.intents[slot] == 0 {
		return
	}
	if now.record == noRecord && !m.silent.has(now.decider()) && m.mutant != noInquiry || m.mutant == intentDroppedByTimeout {
		m.must("has no record, as an inquiry finds for", slot, func() {
			next.releases, next.fenced = true, now.phase == gathering && m.mutant != beginNotFenced ||
				now.delegated && m.mutant != decideNotFenced
		})
	}
	if now.releases || now.phase == refused {
		m.offer(now.releases, "is released from", slot, func() { next.drop(slot) })
	}
}

// recoverySteps offers what any leader of the home shard may do. It must do so once the coordinator has
// stopped. The abort and the forget of the coordinator itself are the same steps.
func (m *model) recoverySteps(now, next txn) {
	if now.record == pending || now.record == committed && m.mutant == abortAfterCommit {
		m.offer(now.phase != preparing && now.phase != gathering, "is aborted", noSlot, next.abort)
	}
	if now.record == committed && (now.recordSlots&^now.resolved == 0 || m.mutant == recordDeletedEarly) {
		m.must("is forgotten", noSlot, next.forget)
	}
}
