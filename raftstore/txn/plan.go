package txn

import (
	"cmp"
	"slices"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file divides a transaction among shards and adds up their votes. It does no I/O.

// plan is a transaction and what is known about it so far.
type plan struct {
	txn *state.Txn
	// parts has all slots. The first prepared ones have the version of their vote.
	parts    []state.Part
	prepared int

	compareSlots []shardmap.Slot
	failed       int // the first compare that is known not to hold, counted from 1
	read         int
	then, orElse tally
	measured     bool // the votes say how much the data grows
	prepaid      bool // see state.Op
	endsEarly    bool // leaders refuse its fragments if they are outdated
}

// tally collects the votes on one branch.
type tally struct {
	ops     []state.Op
	slots   []shardmap.Slot // of each op
	leaves  []state.Leaf
	bytes   int // of the values that the votes have returned
	growth  state.Growth
	refusal state.Result // the first in the order of ops, if any
}

func newPlan(t *state.Txn) *plan {
	p := &plan{txn: t, then: newTally(t.Then), orElse: newTally(t.Else)}
	for i := range t.Compares {
		p.compareSlots = append(p.compareSlots, shardmap.SlotOf(t.Compares[i].Key))
	}
	for _, slot := range t.Slots() {
		p.parts = append(p.parts, state.Part{Slot: slot})
	}
	return p
}

func newTally(ops []state.Op) tally {
	t := tally{ops: state.NumberSections(ops), slots: make([]shardmap.Slot, len(ops)), leaves: make([]state.Leaf, len(ops))}
	for i := range ops {
		t.slots[i] = shardmap.SlotOf(ops[i].Key)
	}
	return t
}

func (t *tally) lastSection() uint32 {
	if len(t.ops) == 0 {
		return 0
	}
	return t.ops[len(t.ops)-1].Section
}

// fragment is the share of a transaction that one shard prepares.
type fragment struct {
	txn      state.Txn
	key      []byte // any one
	slots    int
	measured bool
	prepaid  bool
	// Where its compares and leaves are in the whole transaction.
	compares, then, orElse []int
}

func (f *fragment) op(step *state.Step) state.Op {
	return state.Op{Kind: state.OpStep, Key: f.key, Txn: &f.txn, Step: step, Measured: f.measured, Prepaid: f.prepaid}
}

// next returns the fragment with the unprepared slots below end. It has at least one.
func (p *plan) next(end shardmap.Slot) *fragment { return p.fragment(p.parts[p.prepared:], end) }

// fragment is next for any slots. It may run while a vote on other slots is added.
func (p *plan) fragment(open []state.Part, end shardmap.Slot) *fragment {
	f := &fragment{slots: countBelow(open, end), measured: p.measured, prepaid: p.prepaid}
	span := shardmap.Arc{From: open[0].Slot, To: open[f.slots-1].Slot + 1}
	f.txn.Locking, f.txn.RefuseOutdated = p.txn.Locking, p.endsEarly
	f.txn.Compares, f.compares = within(span, p.txn.Compares, p.compareSlots)
	f.txn.Then, f.then = within(span, p.then.ops, p.then.slots)
	f.txn.Else, f.orElse = within(span, p.orElse.ops, p.orElse.slots)
	for f.key = range f.txn.Keys() {
		break
	}
	return f
}

// countBelow returns how many of the leading parts are below end, but at least one.
func countBelow(parts []state.Part, end shardmap.Slot) int {
	n := 1
	for n < len(parts) && parts[n].Slot < end {
		n++
	}
	return n
}

func within[T any](span shardmap.Arc, all []T, slots []shardmap.Slot) (some []T, positions []int) {
	for i, slot := range slots {
		if span.Contains(slot) {
			some, positions = append(some, all[i]), append(positions, i)
		}
	}
	return some, positions
}

// add counts the vote on a fragment.
func (p *plan) add(f *fragment, version uint64, v *state.Vote) {
	for range f.slots {
		p.parts[p.prepared].Version = version
		p.prepared++
	}
	if v.Failed > 0 {
		if failed := f.compares[v.Failed-1] + 1; p.failed == 0 || failed < p.failed {
			p.failed = failed
		}
	}
	p.read += v.Read
	p.then.add(f.then, v.Then)
	p.orElse.add(f.orElse, v.Else)
	p.then.growth.Add(v.ThenGrowth)
	p.orElse.growth.Add(v.ElseGrowth)
}

// grows reports whether a measured transaction would be applied, and add more than a low disk accepts.
func (p *plan) grows() bool {
	return !p.branch(p.failed > 0).growth.Fits() && p.answer().Verdict == state.Applied
}

func (t *tally) add(positions []int, r state.Result) {
	switch {
	case r.Verdict == state.Applied:
		for i, at := range positions {
			if t.bytes += r.Detail.Leaves[i].Bytes(); t.bytes <= state.MaxTxnRead { // otherwise the branch is refused
				t.leaves[at] = r.Detail.Leaves[i]
			}
		}
	case r.Verdict == state.TxnTooLarge:
		if t.refusal.Verdict == 0 {
			t.refusal = state.Result{Verdict: r.Verdict}
		}
	default:
		d := *r.Detail
		if d.Part = positions[d.Part-1] + 1; t.refusal.Detail == nil || d.Part < t.refusal.Detail.Part {
			t.refusal = state.Result{Verdict: r.Verdict, Detail: &d}
		}
	}
}

// settled reports whether further votes cannot change the result. After a failed compare, which is how
// an optimistic update meets a conflict, the remaining shards often need no locks.
func (p *plan) settled() bool {
	if p.prepared == len(p.parts) || p.read > state.MaxTxnRead {
		return true
	}
	if p.txn.Locking.ReserveFor > 0 { // it needs its keys in all shards
		return false
	}
	unprepared := func(slot shardmap.Slot) bool { return slot >= p.parts[p.prepared].Slot }
	return p.failed > 0 && !slices.ContainsFunc(p.compareSlots[:p.failed], unprepared) && !slices.ContainsFunc(p.orElse.slots, unprepared)
}

// decide returns the commit of the slots that have voted, without its attempt.
func (p *plan) decide() *state.Step {
	step := &state.Step{Kind: state.StepCommit, Parts: slices.Clone(p.parts[:p.prepared]), Answer: p.answer()}
	var written state.SlotCounter
	if step.Else = p.failed > 0; step.Answer.Verdict == state.Applied {
		branch := p.branch(step.Else)
		for i := range branch.ops {
			if branch.ops[i].Writes(&branch.leaves[i]) {
				written.Add(int(branch.ops[i].Section), branch.slots[i])
			}
		}
		if last := branch.lastSection(); last > 0 {
			written.Extend(int(last))
			step.Sections = written.BySection()
		}
	}
	for i := range step.Parts {
		if written.Has(step.Parts[i].Slot) {
			step.Written++
		} else {
			step.Parts[i].Version = 0
		}
	}
	return step
}

func (p *plan) branch(otherwise bool) *tally {
	if otherwise {
		return &p.orElse
	}
	return &p.then
}

// answer is what the transaction would have been answered in one shard.
func (p *plan) answer() state.Result {
	otherwise := p.failed > 0
	branch := p.branch(otherwise)
	switch refusal := branch.refusal; {
	case p.read > state.MaxTxnRead, branch.bytes > state.MaxTxnRead, refusal.Verdict == state.TxnTooLarge:
		return state.Result{Verdict: state.TxnTooLarge}
	case refusal.Verdict != 0:
		refusal.Detail.Else = otherwise
		return refusal
	}
	return state.Result{Verdict: state.Applied, Detail: &state.Detail{Else: otherwise, Part: p.failed, Leaves: branch.leaves}}
}

// stamp fills in the versions of the transaction's own writes, and reports whether all are known.
// versionOf returns the version of the last section in a slot, or 0 if it is not known.
func (p *plan) stamp(d *state.Detail, versionOf func(shardmap.Slot) uint64) (known bool) {
	branch := p.branch(d.Else)
	if len(d.Leaves) != len(branch.ops) { // they were too large to keep, or the request id was reused
		return false
	}
	known = true
	latest := make(map[string]uint64) // the version of each key's last write so far, if there are sections
	for i := range d.Leaves {
		op, leaf, own := &branch.ops[i], &d.Leaves[i], versionOf(branch.slots[i])
		if own != 0 {
			own -= uint64(branch.lastSection() - op.Section)
		}
		found := cmp.Or(latest[string(op.Key)], own)
		if leaf.Previous != nil && leaf.Previous.Version == state.Unresolved {
			leaf.Previous.Version = found
		}
		switch {
		case op.Writes(leaf):
			leaf.Value.Version, known = own, known && own != 0
			if branch.lastSection() > 0 {
				latest[string(op.Key)] = own
			}
		case leaf.Value.Version == state.Unresolved:
			leaf.Value.Version, known = found, known && found != 0
		}
	}
	return known
}
