package txnmodel

// This file has the refusal of outdated commits (docs/design/transactions.md). Its scenarios only add to the compared
// keys, so a value stands for a version.

// onOutdated says what follows when a leader finds that a compared key has changed.
type onOutdated uint8

const (
	locksAnyway    onOutdated = iota
	refuses                   // the client has set refuse_outdated
	recordsFailure            // the home shard records that a compare has failed
)

// awaited returns the slots whose leaders may look at the attempt next, before or after a wait.
func (t txn) awaited() slotSet {
	switch {
	case t.phase == unsent:
		return t.call.keys() & t.home()
	case t.phase == gathering:
		return t.call.keys() &^ t.voted
	case t.phase == preparing && !t.delegated && t.unprepared() != 0:
		return only(t.unprepared().first())
	}
	return 0
}

func (m *model) outdatedSteps(now, next txn, n int) {
	if now.call.onOutdated == locksAnyway {
		return
	}
	if now.failing && !now.resolving() {
		m.may("records its failure", noSlot, next.recordFailure)
	}
	// The client drops the flag once an attempt is in doubt, and ignores a late refusal of that attempt.
	other := now.calls[now.index].attempts[1-n].phase
	flagged := now.call.onOutdated == refuses && (n == 0 || other == refused || m.mutant == refusedInDoubt)
	for slot := range (now.awaited() & now.call.compared).all {
		if now.stored[slot] <= now.call.equals[slot] {
			continue
		}
		m.may("is outdated at", slot, func() {
			next.start(now.index)
			next.leave(now.index)
			next.phase, next.fenced, next.failing = refused, false, !flagged
			if flagged && (n == 1 || other == unsent) {
				next.calls[now.index].notApplied = true
			}
		})
	}
}

// recordFailure is an attempt without writes, whose compare cannot hold.
func (t txn) recordFailure() {
	p := &t.calls[t.index]
	if !p.recorded || t.mutant == failureIgnoresRetries {
		p.recorded, p.record = true, answer{failed: true}
	}
	t.failing = false
	t.reply(t.index, p.record)
}
