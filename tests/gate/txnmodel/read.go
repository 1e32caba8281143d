package txnmodel

type readPhase uint8

const (
	unchecked readPhase = iota
	waiting             // for the intent that the check found
	cleared
	done
)

// keyRead is a linearizable read of one key.
type keyRead struct {
	phase readPhase
	shard uint8
}

// observation is what a read returns.
type observation struct{ value, modified, version uint8 }

// reads is the state of a get, or of the two rounds of a GetAtomic.
type reads struct {
	keys    [slots]keyRead
	second  bool
	first   [slots]observation
	changed bool // the second round differs from the first
}

func (s *state) wakeReads(slot int) {
	for i := range s.calls {
		if r := &s.calls[i].reads.keys[slot]; r.phase == waiting {
			r.phase = cleared
		}
		s.calls[i].scan.checks[slot].holder = 0
	}
}

// writeLocked reports whether a transaction that may write the key has locked it.
func (m *model) writeLocked(slot int) bool { return m.writer(slot, noCall) != noCall }

// writer returns the call other than except that has locked a key and may write it, or noCall.
func (m *model) writer(slot, except int) int {
	for i := range m.calls {
		a := &m.from.calls[i].attempts
		if (i != except || m.mutant == ownLocksCount) && (a[0].locks | a[1].locks).has(slot) && m.calls[i].mayWrite(slot) {
			return i
		}
	}
	return noCall
}

func (m *model) readSteps(i, slot int) {
	now, next := m.from.calls[i].reads.keys[slot], &m.next.calls[i].reads.keys[slot]
	owner := uint8(m.from.arc(slot).first())
	switch {
	case now.phase == unchecked:
		m.must("checks the locks of", slot, func() {
			m.next.start(i)
			*next = keyRead{cleared, owner}
			if m.writeLocked(slot) && m.mutant != getIgnoresLocks {
				next.phase = waiting
			}
		})
		if m.mutant == checkIgnoresArc && owner > 0 {
			m.may("checks the wrong shard for locks of", slot, func() {
				m.next.start(i)
				*next = keyRead{phase: cleared}
			})
		}
	case now.phase == cleared && now.shard != owner:
		m.must("is sent to another shard for", slot, func() { *next = keyRead{} })
	case now.phase == cleared && m.calls[i].kind == reconciling && m.from.reconciler.phase == getting && m.currentRead(i).together:
		m.must("reads together with", slot, func() { m.observeTogether(i) })
	case now.phase == cleared && m.calls[i].kind == reconciling:
		m.must("reads", slot, func() { m.observeReconciled(i, slot) })
	case now.phase == cleared:
		m.must("reads", slot, func() { m.observe(i, slot) })
	}
}

// observe reads a key, and ends the round if it was the last one.
func (m *model) observe(i, slot int) {
	s, c := &m.next, &m.calls[i]
	r := &s.calls[i].reads
	seen := observation{value: s.stored[slot]}
	if c.kind == getAtomic {
		seen.modified = s.modified[slot]
		if seen.value == 0 && m.mutant != absenceNotVersioned {
			seen.version = s.version[slot]
		}
	}
	if r.keys[slot] = (keyRead{phase: done}); r.second {
		r.changed = r.changed || seen != r.first[slot]
	} else {
		r.first[slot] = seen
	}
	var a answer
	for slot := range c.keys().all {
		if r.keys[slot].phase != done {
			return
		}
		a.read[slot] = r.first[slot].value
	}
	switch {
	case c.kind == getAtomic && !r.second:
		r.second, r.keys = true, [slots]keyRead{}
	case r.changed: // The client starts over, which is another call.
		*r = reads{keys: r.keys}
	default:
		*r = reads{keys: r.keys}
		s.reply(i, a)
	}
}
