package state

import (
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// This file applies the steps of two-phase commit. Package txn runs them and has the rules.

// applyStep applies an OpStep. A decided result has the shard's last version. Except for a begin,
// Detail.Found says whether the attempt had a record or, for a StepComplete, its lock on the home slot.
func (m *Machine) applyStep(b Batch, op *Op) (res Result, err error) {
	if !m.owns(op) {
		return Result{Verdict: WrongShard}, nil
	}
	s := op.Step
	record := m.open.records[s.Attempt]
	both := &struct { // one allocation, since every replica makes it for every step
		detail Detail
		step   StepResult
	}{Detail{Found: record != nil}, StepResult{Arc: m.record.Arc}}
	out := &both.step
	res = Result{Verdict: Applied, Detail: &both.detail}
	switch {
	case m.postpones(s):
		res.Verdict = Busy
	case s.Kind == StepPrepare, s.Kind == StepTryPrepare:
		res.Verdict, err = m.prepare(b, op, out)
	case s.Kind == StepLockFlush:
		err = m.lockFlush(b, s, &res, out)
	case s.Kind == StepResolve:
		out.Applied, err = m.resolve(b, s.Attempt, s.Parts, s.Branch)
	case s.Kind == StepComplete:
		res.Detail.Found, err = m.complete(b, op, out)
	case s.Kind == StepFence && record == nil:
		err = m.raiseFence(b)
	case s.Kind == StepInquire, s.Kind == StepFence:
	case record != nil && record.Committed && s.Kind == StepForget:
		err = m.deleteTxnRecord(b, record)
	case record != nil && record.Committed:
		res.Verdict = Committed
	case s.conditional() && s.Fence != m.open.fence: // TX7
		res.Verdict = Aborted
	case s.Kind == StepDecide:
		res.Verdict, err = m.decideForBoth(b, op, out)
	case s.Kind == StepBeginFlush:
		err = m.beginFlush(b, s, &res, out)
	case s.begins():
		res, err = m.begin(b, op, out)
	case s.Kind == StepCommit:
		res.Verdict, err = m.commit(b, op, record, out)
	case s.Kind == StepAbort && record != nil:
		err = m.abort(b, record)
	}
	if s.tries() && (res.Verdict == Locked || res.Verdict == LocksFull || res.Verdict == Committed) { // TX3
		res.Verdict = Aborted
	}
	if out.Fence = m.open.fence; res.Detail == nil {
		res.Detail = new(Detail)
	}
	if res.Detail.Step = out; res.Verdict.Decided() {
		res.Version = m.position.LastVersion
	}
	return res, err
}

// owns reports whether all slots on which a step works are in the shard.
func (m *Machine) owns(op *Op) bool {
	arc, s := m.record.Arc, op.Step
	if s.resolves() {
		return arc.Contains(s.Parts[0].Slot) && arc.Contains(s.Parts[len(s.Parts)-1].Slot)
	}
	if s.flushes() && !arc.Contains(s.Flush.Slots.To-1) {
		return false
	}
	for key := range op.Keys() {
		if !arc.Contains(shardmap.SlotOf(key)) {
			return false
		}
	}
	return arc.Contains(op.StepSlot())
}

func (m *Machine) begin(b Batch, op *Op, out *StepResult) (res Result, err error) {
	s, r := op.Step, &op.Request
	if r.Number != 0 {
		known, admitted := m.requests.admit(r, true, m.position.ShardTime)
		if known.Repeated && m.resolving(r) {
			return Result{Verdict: Committed}, nil // its answer must wait until every shard shows it
		}
		if !admitted {
			return known, nil
		}
	}
	switch {
	case len(s.Parts) == 0 && s.Kind != StepDelegate && s.Kind != StepBeginLocked:
		res, err = m.applyWhole(b, op)
	case len(m.open.records) >= MaxTxnRecords || m.open.records[s.Attempt] != nil:
		res.Verdict = LocksFull
	default:
		res.Verdict, err = m.prepare(b, op, out)
		res.Version = m.position.LastVersion
	}
	switch {
	case err != nil, out.Vote != nil && s.Kind == StepDelegate:
	case out.Vote != nil:
		record := &TxnRecord{Attempt: s.Attempt, Home: s.Home, Client: r.Client, Number: r.Number}
		for _, slot := range op.Txn.Slots() {
			record.Parts = append(record.Parts, Part{Slot: slot})
		}
		for _, p := range s.Parts {
			record.Parts = append(record.Parts, Part{Slot: p.Slot})
		}
		err = m.putTxnRecord(b, record)
	case r.Number != 0 && res.Verdict.Decided():
		m.requests.record(r, &res)
	}
	return res, err
}

// resolving reports whether a request has committed and may still have intents. A record has no owner,
// so pending ones must not count: another user could keep creating them.
func (m *Machine) resolving(r *RequestID) bool {
	for _, record := range m.open.records {
		if record.Committed && record.Client == r.Client && record.Number == r.Number {
			return true
		}
	}
	return false
}

// applyWhole applies a transaction whose slots are all in this shard, which needs no locks.
func (m *Machine) applyWhole(b Batch, op *Op) (Result, error) {
	if m.blocks(b, op) {
		return Result{Verdict: Locked}, nil
	}
	if m.declinesTxn(op) {
		return Result{Verdict: LocksFull}, nil
	}
	first := len(m.changes)
	res, err := m.decide(b, anySlot, op)
	markWhole(m.changes[first:], op.Step.Attempt)
	return res, err
}

// declinesTxn reports whether a step must not vote now. Its coordinator then gives up the attempt.
func (m *Machine) declinesTxn(op *Op) bool {
	return m.site.mode != Serving || m.restore.closes() || m.busy() && op.usesCollections()
}

// prepare locks all keys of the operation or none, and votes.
func (m *Machine) prepare(b Batch, op *Op, out *StepResult) (Verdict, error) {
	if op.Continues() && m.open.flushLocks(op) { // TX3: the flush may be waiting for this transaction elsewhere
		return LocksFull, nil
	}
	if m.blocks(b, op) {
		return Locked, nil
	}
	if m.declinesTxn(op) {
		return LocksFull, nil
	}
	d := m.newDecision(b, anySlot)
	d.prepares = true
	version, err := d.start(op)
	switch {
	case err != nil:
		return 0, err
	case d.tooLarge():
		return TxnTooLarge, nil
	case !m.open.hasRoom(len(d.keys)):
		return LocksFull, nil
	}
	vote := d.vote(op)
	if vote.unindexed() {
		return Unindexed, nil
	}
	if vote.faulted() {
		return Faulted, nil
	}
	if op.Step.tries() && vote.Bytes() > op.Step.Room {
		return Aborted, nil
	}
	for _, i := range intentsOf(op, version, d.now) {
		i.Rules = min(d.rules, Rules7) // later ones change nothing that an intent does
		if i, err = i.owned(); err != nil {
			return 0, err
		}
		if err := m.putIntent(b, i); err != nil {
			return 0, err
		}
	}
	out.Vote = vote
	return Applied, nil
}

func (d *decision) vote(op *Op) *Vote {
	v := &Vote{Failed: d.firstFailed(op.Txn), Read: d.read}
	v.Then, v.ThenGrowth = d.try(op.Txn.Then, op.Measured)
	v.Else, v.ElseGrowth = d.try(op.Txn.Else, op.Measured)
	return v
}

// try returns what a branch would answer, and leaves the decision as it was.
func (d decision) try(leaves []Op, measured bool) (Result, Growth) {
	res := Result{Verdict: Applied, Version: Unresolved}
	if len(leaves) > 0 {
		d.keys = slices.Clone(d.keys)
	}
	d.branch(leaves, new(Detail), &res)
	if measured && res.Verdict == Applied {
		return res, d.growth()
	}
	return res, Growth{}
}

// intentsOf divides a prepare by slot, so that a split can separate the parts.
func intentsOf(op *Op, version, now uint64) (intents []*Intent) {
	slots, early := op.Txn.Slots(), op.Step.Kind == StepTryPrepare || op.Step.Kind == StepDelegate
	for _, slot := range slots {
		intents = append(intents, &Intent{Attempt: op.Step.Attempt, Slot: slot, Home: op.Step.Home, Version: version, Time: now, Early: early})
	}
	partOf := func(key []byte) *Txn {
		i, _ := slices.BinarySearch(slots, shardmap.SlotOf(key))
		return &intents[i].Txn
	}
	for key, writes := range op.Txn.Keys() {
		if !writes {
			t := partOf(key)
			t.Compares = append(t.Compares, Compare{Kind: ComparePresent, Key: key})
		}
	}
	for i := range op.Txn.Then {
		if leaf := op.Txn.Then[i : i+1]; leaf[0].Kind != OpGet {
			t := partOf(leaf[0].Key)
			t.Then = joinLeaves(t.Then, leaf)
		}
	}
	for i := range op.Txn.Else {
		if leaf := op.Txn.Else[i : i+1]; leaf[0].Kind != OpGet {
			t := partOf(leaf[0].Key)
			t.Else = joinLeaves(t.Else, leaf)
		}
	}
	return intents
}

// commit is the decision. The answer is recorded in the same step, so at most one attempt of a request
// commits.
func (m *Machine) commit(b Batch, op *Op, record *TxnRecord, out *StepResult) (_ Verdict, err error) {
	if record == nil {
		return Aborted, nil
	}
	s, r := op.Step, &op.Request
	if r.Number != 0 {
		if _, admitted := m.requests.admit(r, true, m.position.ShardTime); !admitted {
			return Aborted, m.abort(b, record)
		}
	}
	if out.Applied, err = m.resolve(b, s.Attempt, s.Parts, s.Branch); err != nil {
		return 0, err
	}
	if answer := s.Answer; r.Number != 0 {
		answer.Version = m.position.LastVersion
		m.requests.record(r, &answer)
	}
	rest := slices.DeleteFunc(slices.Clone(s.Parts), func(p Part) bool { return p.Version == 0 || m.record.Arc.Contains(p.Slot) })
	if len(rest) == 0 {
		return Applied, m.deleteTxnRecord(b, record)
	}
	committed := *record
	committed.Committed, committed.Parts, committed.Branch = true, rest, s.Branch
	return Applied, m.putTxnRecord(b, &committed)
}

func (m *Machine) abort(b Batch, record *TxnRecord) error {
	if _, err := m.resolve(b, record.Attempt, record.Parts, Branch{}); err != nil {
		return err
	}
	return m.deleteTxnRecord(b, record)
}

// resolve releases the attempt's intents in this shard, and applies those on whose votes the commit relies,
// under one version for each section. An intent with another version comes from a delayed copy of a prepare.
func (m *Machine) resolve(b Batch, attempt AttemptID, parts []Part, branch Branch) (applied int, err error) {
	version, err := m.nextVersion()
	if err != nil {
		return 0, err
	}
	slots := branch.slotsBySection()
	if err := m.takeVersionsUpTo(version + uint64(len(slots)-1)); err != nil {
		return 0, err
	}
	first := len(m.changes)
	for _, p := range parts {
		intent := m.open.intents[intentID{attempt, p.Slot}]
		if intent == nil {
			continue
		}
		if intent.Version == p.Version {
			if err := m.applyIntent(b, intent, branch.Else, version); err != nil {
				return 0, err
			}
			applied++
		}
		if err := m.deleteIntent(b, intent); err != nil {
			return 0, err
		}
	}
	markSections(m.changes[first:], attempt, version, slots)
	return applied, nil
}

// applyIntent repeats what the vote found, since the keys were locked and nothing expires meanwhile.
func (m *Machine) applyIntent(b Batch, intent *Intent, otherwise bool, version uint64) error {
	if intent.Flush != nil {
		return m.applyFlush(b, *intent.Flush, version)
	}
	leaves := intent.Txn.Then
	if otherwise {
		leaves = intent.Txn.Else
	}
	d := m.newDecision(b, intent.Slot)
	d.now = intent.Time
	d.rules = intent.Rules
	op := Op{Kind: OpTxn, Txn: &Txn{Then: leaves}}
	if !anyReads(leaves) {
		d.note(&op) // as after a plain put or delete, the sweep removes a deadline that the key had
	} else if err := d.lookAll(&op); err != nil {
		return err
	}
	err := d.applyVoted(intent.Attempt, leaves, version)
	m.resolved.Add(d.cost)
	return err
}

// postpones reports whether a step has to wait for another entry, because it would run commands on
// collections. Intents have a budget of their own, so that other commands cannot keep their keys locked.
func (m *Machine) postpones(s *Step) bool {
	appliesIntents := s.resolves() || s.Kind == StepCommit
	if m.rules < Rules5 || !appliesIntents || !exceedsEntry(m.resolved) {
		return false
	}
	return slices.ContainsFunc(s.Parts, func(p Part) bool {
		intent := m.open.intents[intentID{s.Attempt, p.Slot}]
		return intent != nil && intent.Version == p.Version && (&Op{Txn: &intent.Txn}).usesCollections()
	})
}

// applyVoted writes a branch that a vote has found to succeed. version is that of its first section.
func (d *decision) applyVoted(attempt AttemptID, leaves []Op, version uint64) error {
	sections := sectionWalk{leaves: leaves, base: version}
	for i := range leaves {
		_, verdict := d.leaf(&leaves[i], sections.enter(d, i))
		if verdict != Applied {
			return corrupt("the committed transaction %x cannot be applied in slot %d: %v", attempt, d.slotOf(leaves[i].Key), verdict)
		}
	}
	if sections.version() > d.m.position.LastVersion {
		return corrupt("the commit of the transaction %x has fewer sections than its prepare", attempt)
	}
	return d.write(sections.version())
}

// blockedChain returns how many operations are chained to the first of ops, itself included, if a key
// of any of them is locked. Otherwise it returns 0.
func (m *Machine) blockedChain(b Batch, ops []Op) int {
	if !m.open.hasLocks() || ops[0].Chained {
		return 0
	}
	n := 1
	for n < len(ops) && ops[n].Chained {
		n++
	}
	for i := 0; i < n && n > 1; i++ {
		if m.blocks(b, &ops[i]) {
			return n
		}
	}
	return 0
}
