package txnmodel

// This file has the attempts whose second shard decides. Their record is in that shard.

// mayDelegate reports whether the keys are in two shards, and only the then branch writes.
func (t txn) mayDelegate() bool {
	rest := t.call.keys() &^ t.home()
	_, written := t.call.otherwise.keys()
	free := t.locked()&t.call.keys()&t.home() == 0
	return free && !t.calls[t.index].recorded && written == 0 && rest != 0 && rest&^t.arc(rest.first()) == 0
}

// decider returns a slot of the shard that keeps the record.
func (t txn) decider() int {
	if rest := t.call.keys() &^ t.home(); t.delegated && rest != 0 {
		return rest.first()
	}
	return t.call.keys().first()
}

func (t txn) delegate() {
	t.start(t.index)
	t.delegated, t.phase = true, preparing
	for slot := range (t.call.keys() & t.home()).all {
		t.vote(slot)
	}
}

// decide votes on the remaining slots, and applies them if the transaction writes anything.
func (t txn) decide() {
	held, rest := t.voted, t.call.keys()&^t.voted
	for slot := range rest.all {
		t.votes[slot] = t.stored[slot]
	}
	t.voted |= rest
	branch := t.call.branch(t.decision().failed)
	if _, written := branch.keys(); written == 0 {
		return
	}
	for slot := range rest.all {
		t.apply(slot, branch[slot])
	}
	t.record, t.recordSlots, t.resolves = committed, held, true
}

// complete resolves the home slot. It records the answer, and reports true, if the slot was still locked.
func (t txn) complete() (held bool) {
	home, p := t.call.keys().first(), &t.calls[t.index]
	if held = t.intents[home] != 0; held && t.mutant != completeNotRecorded {
		p.recorded, p.record = true, t.decision()
	}
	t.resolve(home)
	return held
}

func (m *model) delegatedSteps(now, next txn) {
	rest := now.unprepared()
	free := (now.locked()|m.silent)&rest == 0 || m.mutant == decideIgnoresLocks
	switch {
	case now.phase == preparing && rest == 0: // nothing is written, so there is no record
		m.must("completes without writes", noSlot, func() {
			if next.phase = refused; next.complete() || m.mutant == completeWithoutLock {
				next.phase = finished
				next.reply(now.index, now.decision())
			}
		})
		m.may("dies before it completes", noSlot, func() { next.phase = refused })

	case now.phase == preparing:
		m.offer(now.fenced, "has its decision refused", noSlot, func() { next.phase = refused })
		if free && !now.fenced {
			m.must("decides", noSlot, func() {
				if next.decide(); next.record == committed {
					next.phase = resolving
				}
			})
		}
		m.may("loses track of its decision", noSlot, func() {
			next.phase, next.calls[now.index].inDoubt = abandoned, true
			next.releases = now.releases || m.mutant == unknownDecisionReleased
		})

	case now.phase == resolving:
		m.coordinatorSteps(now, next)

	case now.phase == abandoned && rest != 0 && free && !now.fenced:
		m.may("has its decision applied late", noSlot, next.decide)
	}

	home := only(now.call.keys().first())
	// After a split, the other slots are resolved first.
	if open := now.recordSlots &^ now.resolved; open == home || open&home != 0 && m.mutant == homeCompletedFirst {
		m.must("completes", noSlot, func() {
			next.complete()
			next.resolved |= home
		})
	}
}
