package txnmodel

// writeSteps offers a write or the expiry of one key.
func (m *model) writeSteps(i int) {
	c, s := &m.calls[i], &m.next
	slot := c.keys().first()
	ignoresLocks := c.kind == write && m.mutant == putIgnoresLocks || c.kind == expiry && m.mutant == sweepIgnoresLocks
	if c.kind == expiry && m.mutant == sharedKeyExpires {
		ignoresLocks = !m.from.exclusivelyLocked().has(slot)
	}
	switch {
	case m.from.calls[i].recorded: // Every retry gets the recorded refusal.
	case !m.from.locked().has(slot) || ignoresLocks:
		m.must("writes", slot, func() {
			s.start(i)
			s.leave(i)
			s.calls[i].awaits = 0
			s.reply(i, s.execute(c))
		})
	case m.queued:
		m.must("queues for", slot, func() {
			s.start(i)
			s.calls[i].awaits = only(slot)
			if c.kind != expiry || m.mutant != expiryDoesNotQueue {
				s.join(waiter{call: uint8(i + 1), keys: only(slot), exclusive: only(slot)})
			}
		})
	case m.mutant == lockedRecorded:
		m.may("is refused by the lock on", slot, func() { s.calls[i].recorded = true })
	}
}

// backupSteps offers an incremental backup, which reuses each slot whose version has not changed.
func (m *model) backupSteps(i int) {
	if m.from.validating() && m.mutant != pauseExcludesChecks {
		return
	}
	seen := m.from.stored
	for j := range m.calls {
		for n := range m.from.calls[j].attempts {
			a := &m.from.calls[j].attempts[n]
			switch {
			case a.record != committed, m.mutant == cutIgnoresRecords:
			case m.mutant == cutCompletesIntents:
				for slot := range a.locks.all {
					seen[slot] = m.calls[j].branch(m.from.calls[j].record.failed)[slot].apply(seen[slot])
				}
			default:
				return
			}
		}
	}
	m.must("takes its cut", noSlot, func() {
		s, last := &m.next, &m.next.lastBackup
		for slot := range slots {
			if last.taken && last.version[slot] == s.version[slot] {
				seen[slot] = last.stored[slot]
			}
		}
		last.taken, last.stored, last.version = true, seen, s.version
		s.start(i)
		s.reply(i, answer{read: seen})
	})
}

// shardSteps offers splits, merges and snapshots.
func (m *model) shardSteps() {
	s := &m.next
	m.actor = actor{call: noCall}
	m.replicaSteps()
	for slot := 1; slot < slots; slot++ {
		switch boundary := m.from.starts.has(slot); {
		case !boundary && m.from.left.splits > 0:
			m.may("splits before", slot, func() {
				s.left.splits--
				s.starts |= only(slot)
				s.moveChecks(s.arc(slot))
				if m.mutant != queueOutlastsSplit {
					s.dismiss(s.arc(slot-1), s.arc(slot))
				}
				if m.mutant != splitEndsWait {
					s.recheckReads(s.arc(slot))
					return
				}
				for moved := range s.arc(slot).all {
					s.wakeReads(moved)
				}
			})
		case boundary && m.from.left.merges > 0:
			m.may("merges before", slot, func() {
				s.left.merges--
				s.moveChecks(s.arc(slot))
				s.recheckReads(s.arc(slot))
				s.starts &^= only(slot)
			})
		}
	}
	if m.mutant != locksNotRebuilt {
		return // A snapshot changes nothing.
	}
	for slot := range m.from.locked().all {
		m.may("installs a snapshot with", slot, func() {
			s.recheckReads(s.arc(slot))
			for i := range s.calls {
				for n := range s.calls[i].attempts {
					s.calls[i].attempts[n].locks &^= s.arc(slot)
				}
			}
		})
	}
}

// recheckReads restarts the reads that wait for locks that have left their shard.
func (s *state) recheckReads(moved slotSet) {
	for i := range s.calls {
		for slot := range moved.all {
			if r := &s.calls[i].reads.keys[slot]; r.phase == waiting {
				*r = keyRead{}
			}
		}
	}
}
