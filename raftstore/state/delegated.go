package state

import (
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// This file applies the steps of a transaction over two shards whose second shard decides (docs/design/transactions.md).

// Writes reports whether a leaf with this answer changes its key.
func (o *Op) Writes(answer *Leaf) bool {
	return o.Kind != OpGet && (o.Kind != OpExpire && o.Kind != OpCollection && o.Condition != IfPresent || answer.Found)
}

// decideForBoth votes without locking. If both votes select the then branch and that writes anything,
// it commits: it applies this shard's part, and stores the step that applies the home shard's.
func (m *Machine) decideForBoth(b Batch, op *Op, out *StepResult) (Verdict, error) {
	s := op.Step
	switch {
	case op.Request.Number != 0 && m.position.ShardTime > op.Request.NotAfter:
		return Aborted, nil
	case m.blocks(b, op):
		return Locked, nil
	case len(m.open.records) >= MaxTxnRecords, m.declinesTxn(op):
		return LocksFull, nil
	}
	d := m.newDecision(b, anySlot)
	version, err := d.start(op)
	if err != nil || d.tooLarge() {
		return Aborted, err
	}
	vote := d.vote(op)
	if vote.unindexed() {
		return Unindexed, nil
	}
	if vote.faulted() {
		return Faulted, nil
	}
	if vote.Bytes() > s.Room {
		return Aborted, nil
	}
	if out.Vote = vote; s.Else || vote.Failed > 0 || vote.Then.Verdict != Applied {
		return Applied, nil
	}
	written := make(map[shardmap.Slot]bool)
	for i := range op.Txn.Then {
		if leaf := &op.Txn.Then[i]; leaf.Writes(&vote.Then.Detail.Leaves[i]) {
			written[shardmap.SlotOf(leaf.Key)] = true
		}
	}
	out.Applied = len(written)
	branch := Branch{Written: s.Written + len(written)}
	if branch.Written == 0 {
		return Applied, nil
	}
	first := len(m.changes)
	if err := d.applyVoted(s.Attempt, op.Txn.Then, version); err != nil {
		return 0, err
	}
	markSections(m.changes[first:], s.Attempt, version, branch.slotsBySection())
	completion := Op{Kind: OpStep, Request: op.Request, Step: &Step{
		Kind: StepComplete, Attempt: s.Attempt, Home: s.Home, Parts: s.Parts, Branch: branch, Answer: s.answerWith(vote.Then.Detail.Leaves),
	}}
	return Applied, m.putTxnRecord(b, &TxnRecord{Attempt: s.Attempt, Home: s.Home, Committed: true, Completion: EncodeStep(&completion)})
}

// answerWith returns the answer of a StepDecide with the deciding shard's leaves in their places.
func (s *Step) answerWith(leaves []Leaf) Result {
	detail := *s.Answer.Detail
	if !detail.Dropped {
		detail.Leaves = slices.Clone(detail.Leaves)
		for i, place := range s.Places {
			detail.Leaves[place] = leaves[i]
		}
	}
	return Result{Verdict: Applied, Detail: &detail}
}

// validPlaces reports whether the answer of a StepDecide has a place for each of its leaves.
func (s *Step) validPlaces(leaves int) bool {
	d := s.Answer.Detail
	outside := func(place int) bool { return place < 0 || !d.Dropped && place >= len(d.Leaves) }
	return s.Else || d != nil && len(s.Places) == leaves && !slices.ContainsFunc(s.Places, outside)
}

// complete resolves the home shard's parts, and reports whether the home slot was still locked. That
// lock has kept other attempts of the request from starting, so the answer is recorded as it ends (TX8).
func (m *Machine) complete(b Batch, op *Op, out *StepResult) (held bool, err error) {
	s, r, now := op.Step, op.Request, m.position.ShardTime
	held = m.open.intents[intentID{s.Attempt, s.Parts[0].Slot}] != nil
	if out.Applied, err = m.resolve(b, s.Attempt, s.Parts, s.Branch); err != nil || !held || r.Number == 0 {
		return held, err
	}
	if r.Client.ForIdempotency() { // a retry has a new expiration time, however late this step is
		r.NotAfter = now + idempotencyMicros
	}
	// It is too late to refuse. The table had room when the lock was taken, so MaxLocks bounds the excess.
	if known, admitted := m.requests.admit(&r, true, now); admitted || known.Verdict == TableFull {
		answer := s.Answer
		answer.Version = m.position.LastVersion
		m.requests.record(&r, &answer)
	}
	return true, nil
}
