package txnmodel

// This file has a transaction that reconciles each read with its earlier ones (docs/design/snapshots.md). A scenario has
// at most one. It may commit after any read, so the check covers every read that it returns.

// txRead is one read of such a transaction.
type txRead struct {
	keys     slotSet
	scans    bool    // the keys are a range
	together bool    // the keys are in one shard, which reads them at one version and reports their locks
	later    slotSet // the part of a range that the loop reaches only after a nested read
	rest     bool    // the loop reaches that part
	kept     bool    // the key is read from the run's snapshots, which the first read has opened
}

type reconcilePhase uint8

const (
	between reconcilePhase = iota // two reads
	getting
	scanning
	joining // it checks the new keys against the floor
	settling
	rereading  // the keys that existed
	rechecking // the absent keys and the ranges
	over
)

// shardVersions has one more than the version of each slot, or 0 if that is not known.
type shardVersions [slots]uint8

// reconciler is the state of the transaction. Its gets and checks use the reads and the scan of its call.
type reconciler struct {
	phase    reconcilePhase
	finished uint8 // reads

	items    [slots]observation
	returned slotSet
	scanned  slotSet
	pending  slotSet // the keys of the current round of gets or of the current check
	differs  bool    // a key of the round has changed
	settled  bool    // no key of the current read was locked when all were read together
	moved    bool    // the moment, since the last scan

	seen, floor shardVersions
	nextFloor   shardVersions // if the current read moves the moment
	known       shardVersions // what the client had seen before the call
	stale       slotSet       // the keys that have changed within the window of the snapshots
}

func (m *model) reconcileSteps(i int) {
	now, next := &m.from.reconciler, &m.next.reconciler
	switch now.phase {
	case over:
	case between:
		m.offerEarlierAnswers(i)
		if now.returned != 0 {
			m.must("commits", noSlot, func() { m.commitReads(i) })
		}
		if int(now.finished) < len(m.calls[i].reads) {
			m.must("begins a read", noSlot, func() { m.beginRead(i) })
		}
	case getting, settling, rereading:
		for slot := range now.pending.all {
			m.readSteps(i, slot)
		}
	case scanning, joining, rechecking:
		unopened := (m.currentRead(i).keys | m.calls[i].window) &^ m.from.calls[i].scan.opened
		if now.phase == scanning && unopened != 0 {
			m.offerViews(i, unopened)
			return
		}
		failed := m.from.calls[i].scan.failed
		passedAll := failed || !m.offerWindow(i)
		for slot := range now.pending.all {
			m.checkSteps(i, slot)
			passedAll = passedAll && m.from.calls[i].scan.checks[slot].phase == passed
		}
		switch {
		case failed && now.phase == joining:
			m.must("cannot join its moment", noSlot, func() { m.beginMove(i) })
		case failed:
			m.must("has a conflict", noSlot, func() { m.endReads(i) })
		case !passedAll:
		case now.phase == scanning:
			m.must("has a consistent scan", noSlot, func() { m.tryToJoin(i) })
		case now.phase == joining:
			m.must("joins its moment after a check", noSlot, func() { m.returnRead(i) })
		default:
			m.must("moves its moment", noSlot, func() {
				next.floor, next.moved = now.nextFloor, true
				if m.mutant == floorFollowsValidation {
					next.floor = now.seen
				}
				m.returnRead(i)
			})
		}
	}
}

// offerEarlierAnswers lets other calls of the client tell it the version of a shard.
func (m *model) offerEarlierAnswers(i int) {
	if !m.calls[i].warm || m.from.calls[i].started && m.mutant != knownVersionsKeepRising {
		return
	}
	for first := range m.from.starts.all {
		m.may("has seen a version of", first, func() {
			for slot := range m.from.arc(first).all {
				m.next.reconciler.known[slot] = m.from.version[slot] + 1
			}
			if m.mutant == knownVersionCoversAllShards {
				for slot := range slots {
					m.next.reconciler.known[slot] = m.from.version[first] + 1
				}
			}
		})
	}
}

func (m *model) currentRead(i int) txRead { return m.calls[i].reads[m.from.reconciler.finished] }

func (m *model) beginRead(i int) {
	r, read := &m.next.reconciler, m.currentRead(i)
	m.next.start(i)
	r.nextFloor, r.pending = r.seen, read.keys
	r.settled = false
	switch {
	case read.kept && r.stale&read.keys != 0 && m.mutant != windowUnchecked:
		m.endReads(i)
	case read.kept:
		m.returnRead(i)
	case read.rest && (!r.moved || m.mutant == loopIgnoresMove):
		m.returnRead(i)
	case read.scans:
		r.phase = scanning
	default:
		r.phase = getting
	}
}

func (m *model) offerViews(i int, unopened slotSet) {
	s := &m.next
	for first := range unopened.all {
		part := m.from.arc(first) & unopened
		m.must("opens a view of", part.first(), func() {
			s.calls[i].scan.opened |= part
			for slot := range part.all {
				s.reconciler.items[slot] = observation{value: s.stored[slot], version: s.version[slot]}
				s.calls[i].scan.token[slot] = s.version[slot]
			}
			s.noteShardVersion(first)
		})
	}
}

// noteShardVersion learns about all slots of a shard, because the real ones share one version.
func (s *state) noteShardVersion(of int) {
	for slot := range s.arc(of).all {
		s.reconciler.seen[slot] = s.version[slot] + 1
	}
}

// observeReconciled takes the answer of a get, and ends the round if it was the last one.
func (m *model) observeReconciled(i, slot int) {
	s, r := &m.next, &m.next.reconciler
	got := observation{s.stored[slot], s.modified[slot], s.version[slot]}
	s.noteShardVersion(slot)
	s.calls[i].reads.keys[slot] = keyRead{}
	if first := r.items[slot]; r.phase == getting {
		r.items[slot] = got
	} else if got.modified != first.modified || got.value == 0 && got.version != first.version {
		r.differs = true
	}
	r.pending &^= only(slot)
	switch {
	case r.pending != 0:
	case r.differs:
		m.endReads(i)
	case r.phase == getting:
		m.tryToJoin(i)
	case r.phase == settling:
		m.beginValidation(i)
	default:
		m.beginRecheck(i)
	}
}

// observeTogether answers all gets of a round at once, when none of them waits any longer.
func (m *model) observeTogether(i int) {
	keys, settled := m.from.reconciler.pending, true
	for slot := range keys.all {
		if m.from.calls[i].reads.keys[slot].phase != cleared {
			return
		}
		settled = settled && (!m.writeLocked(slot) || m.mutant == settledDespiteLock)
	}
	m.next.reconciler.settled = settled
	for slot := range keys.all {
		m.observeReconciled(i, slot)
	}
}

// tryToJoin follows the first answers of a read.
func (m *model) tryToJoin(i int) {
	r, read := &m.next.reconciler, m.currentRead(i)
	// A lone get is ordered before a lock that is taken while it waits, so its own shard version may follow its moment.
	if read.scans || r.settled || read.keys != only(read.keys.first()) || m.mutant == floorIncludesLoneGet {
		r.nextFloor = r.seen
	}
	if m.calls[i].window != 0 { // the check of the snapshots has given the run its moment
		m.returnRead(i)
		return
	}
	var unsure slotSet
	var since [slots]uint8
	for slot := range read.keys.all {
		item := r.items[slot]
		since[slot] = r.floor[slot] - 1
		unwritten := item.version < r.known[slot] // the whole shard
		if !read.scans && (item.value != 0 || m.mutant == absentKeyJoinsKnownVersions) {
			unwritten = item.modified < r.known[slot]
		}
		switch {
		case unwritten:
		case r.floor[slot] == 0, item.modified > since[slot] && m.mutant != newerKeyJoins:
			m.beginMove(i)
			return
		case read.scans && m.mutant != rangeJoinsUnchecked,
			!read.scans && item.value == 0 && item.version != since[slot] && m.mutant != absentKeyJoinsUnchecked:
			unsure |= only(slot)
		}
	}
	if unsure == 0 {
		m.returnRead(i)
		return
	}
	m.beginCheck(i, joining, unsure, since)
}

func (m *model) beginCheck(i int, phase reconcilePhase, keys slotSet, since [slots]uint8) {
	m.next.reconciler.phase, m.next.reconciler.pending = phase, keys
	m.next.calls[i].scan = rangeRead{}
	for slot := range keys.all {
		m.next.calls[i].scan.token[slot] = since[slot]
	}
}

// beginMove first gives several keys a moment of their own.
func (m *model) beginMove(i int) {
	r, read := &m.next.reconciler, m.currentRead(i)
	m.next.calls[i].scan = rangeRead{}
	if read.scans || r.settled || read.keys == only(read.keys.first()) || m.mutant == severalKeysUnsettled {
		m.beginValidation(i)
		return
	}
	r.phase, r.pending = settling, read.keys
}

// validated returns the keys that must be unchanged for a move, divided by how that is found out.
func (m *model) validated(i int) (reread, rechecked slotSet) {
	r := &m.next.reconciler
	for slot := range r.returned.all {
		switch absent := r.items[slot].value == 0; {
		case m.mutant == moveSkipsValidation:
		case r.scanned.has(slot) && m.mutant == moveForgetsRanges:
		case r.scanned.has(slot), absent && m.mutant != moveForgetsAbsentKeys:
			rechecked |= only(slot)
		case !absent:
			reread |= only(slot)
		}
	}
	return reread, rechecked
}

func (m *model) beginValidation(i int) {
	r := &m.next.reconciler
	r.phase = rereading
	r.pending, _ = m.validated(i)
	if r.pending == 0 {
		m.beginRecheck(i)
	}
}

func (m *model) beginRecheck(i int) {
	var since [slots]uint8
	for slot, item := range m.next.reconciler.items {
		since[slot] = item.version
	}
	_, keys := m.validated(i)
	m.beginCheck(i, rechecking, keys, since)
}

func (m *model) returnRead(i int) {
	r, read := &m.next.reconciler, m.currentRead(i)
	r.returned |= read.keys &^ read.later
	if read.scans {
		r.scanned, r.moved = r.scanned|read.keys, false
	}
	r.phase, r.pending, r.nextFloor = between, 0, shardVersions{}
	r.finished++
	m.next.calls[i].scan = rangeRead{}
}

func (m *model) commitReads(i int) {
	var a answer
	returned := m.from.reconciler.returned
	for slot := range returned.all {
		a.read[slot] = m.from.reconciler.items[slot].value
	}
	m.next.reply(i, a)
	m.endReads(i)
	m.next.reconciler.returned = returned
}

func (m *model) endReads(i int) {
	m.next.reconciler = reconciler{phase: over}
	m.next.calls[i].scan = rangeRead{}
}

// asExecuted returns a call with the keys that it has turned out to read.
func (m *model) asExecuted(s *state, i int) *call {
	if m.calls[i].kind != reconciling {
		return &m.calls[i]
	}
	var c call
	for slot := range s.reconciler.returned.all {
		c.then[slot] = get
	}
	return &c
}
