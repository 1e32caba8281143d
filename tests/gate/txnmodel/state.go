package txnmodel

const maxCalls = 4

// state is the whole system. It is comparable, so that the search can recognize it.
type state struct {
	stored   values
	version  [slots]uint8 // counts the prepares and writes of each slot
	modified [slots]uint8 // the version of each key, or 0 if it is absent
	starts   slotSet      // the first slot of each shard, which also names the shard
	history  changeHistory
	laggard  replicaState

	calls [maxCalls]progress
	left  budget
	queue [maxCalls]waiter

	reconciler reconciler

	lastBackup struct {
		taken   bool
		stored  values
		version [slots]uint8
	}
	contradicted bool // two attempts of one request gave different answers
	overtaken    bool // see noteOvertaking
}

// budget bounds the events that could otherwise repeat forever.
type budget struct{ splits, merges, duplicates, gaps uint8 }

// progress is the state of one call.
type progress struct {
	// What the client knows.
	started  bool
	after    uint8 // one bit for each call that had been answered when this one started
	answered bool
	inDoubt  bool // an attempt ended with an unknown outcome
	answer   answer

	notApplied bool // it was refused as outdated, which the client takes as final

	awaits slotSet // the key whose lock a write has met
	behind uint8   // one bit for each write that was waiting when this call started

	// The entry in the request table.
	recorded bool
	record   answer

	attempts [2]attempt // of a transaction
	reads    reads      // of a get or GetAtomic
	scan     rangeRead

	hold     holdPhase
	admitted bool // its writes have passed the holds
}

// arc returns the slots of the shard that owns a slot.
func (s *state) arc(slot int) (arc slotSet) {
	for !s.starts.has(slot) {
		slot--
	}
	for arc = only(slot); slot+1 < slots && !s.starts.has(slot+1); slot++ {
		arc |= only(slot + 1)
	}
	return arc
}

// locked returns the keys in the lock tables.
func (s *state) locked() (keys slotSet) {
	for i := range s.calls {
		keys |= s.calls[i].attempts[0].locks | s.calls[i].attempts[1].locks
	}
	return keys
}

func (s *state) apply(slot int, l leaf) {
	if !l.writes {
		return
	}
	s.version[slot]++
	s.history.last[slot] = s.version[slot]
	s.stored[slot], s.modified[slot] = l.apply(s.stored[slot]), s.version[slot]
	if s.stored[slot] == 0 {
		s.modified[slot] = 0
	}
}

// execute applies a whole call in one step.
func (s *state) execute(c *call) answer {
	a := c.evaluate(s.stored, c.keys(), s.stored)
	for slot, l := range c.branch(a.failed) {
		s.apply(slot, l)
	}
	return a
}

func (s *state) start(i int) {
	p := &s.calls[i]
	if p.started {
		return
	}
	p.started = true
	for j := range s.calls {
		if s.calls[j].answered {
			p.after |= 1 << j
		}
		if s.calls[j].awaits != 0 {
			p.behind |= 1 << j
		}
	}
}

func (s *state) reply(i int, a answer) {
	p := &s.calls[i]
	s.contradicted = s.contradicted || p.answered && p.answer != a
	p.answered, p.answer = true, a
}
