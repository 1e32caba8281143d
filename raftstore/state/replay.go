package state

import (
	"bytes"
	"math"

	"github.com/ringfort/ringfort/shardmap"
)

// Replay is a part of a round, which is a fixed sequence of another cluster's writes in slot order. A
// shard in Standby mode applies each of them once, however the round is divided or repeated (SB1).
type Replay struct {
	Round
	// Ops are all operations of the round in [From, To).
	From, To ReplayPoint
	Ops      []Op
}

// Round identifies a round.
type Round struct {
	// Number exceeds Previous. If they are equal, the replay only checks that this round was the last.
	Number, Previous uint64
	// Floor is the other cluster's highest version, so that no key's version falls.
	Floor uint64
}

// AnyRound as Round.Previous marks a round that clears a standby. It ends all
// earlier rounds. Its operations are deletes, which are not counted, and may be left out or repeated.
const AnyRound = math.MaxUint64

// ReplayPoint is the place in a round after a number of a slot's operations.
type ReplayPoint struct {
	Slot shardmap.Slot
	Ops  uint64
}

// Before reports whether p comes before q.
func (p ReplayPoint) Before(q ReplayPoint) bool {
	return p.Slot < q.Slot || p.Slot == q.Slot && p.Ops < q.Ops
}

// replayCursor says how many operations of a round a slot has applied. Zero means all.
type replayCursor struct{ round, ops uint64 }

func (c replayCursor) finished(round uint64) bool {
	return c.round > round || c == replayCursor{round: round}
}

// replayKey stands in for the key that every operation has.
var replayKey = []byte("standby")

// ReplayOp returns the operation for an encoded Replay.
func ReplayOp(encoded []byte) Op { return Op{Kind: OpReplay, Key: replayKey, Value: encoded} }

// Reached returns where the round continues, given the result of an applied OpReplay. That may be before
// or after its end. The verdict is CondFailed instead if the shard lacks what precedes the replay.
func (r *Result) Reached() ReplayPoint {
	return ReplayPoint{shardmap.Slot(r.Detail.Part), uint64(r.Detail.Number)}
}

// Encode returns the numbers as uvarints, followed by the operations as in an entry.
func (r *Replay) Encode() []byte {
	b := appendUvarints(nil, r.Number, r.Previous, r.Floor, uint64(r.From.Slot), r.From.Ops, uint64(r.To.Slot), r.To.Ops, uint64(len(r.Ops)))
	for i := range r.Ops {
		if op := &r.Ops[i]; op.Kind == OpFlush {
			b = appendBytes(append(b, headFlush), op.Key)
		} else {
			b = op.appendTo(b, 0, nil)
		}
	}
	return b
}

func decodeReplay(b []byte) (r Replay, ok bool) {
	c := cursor{b: b}
	r.Round = Round{c.uvarint(), c.uvarint(), c.limited(maxFloor)}
	r.From = ReplayPoint{shardmap.Slot(c.limited(shardmap.Slots)), c.uvarint()}
	r.To = ReplayPoint{shardmap.Slot(c.limited(shardmap.Slots)), c.uvarint()}
	r.Ops = make([]Op, c.count(MaxEntryOps, minOpBytes))
	slot := r.From.Slot
	for i := range r.Ops {
		op := &r.Ops[i]
		if !op.decodeReplayed(&c) || shardmap.SlotOf(op.Key) < slot {
			return r, false
		}
		slot = shardmap.SlotOf(op.Key)
	}
	return r, c.finish("replay") == nil
}

// decodeReplayed reads an operation, and reports whether a replay may have it.
func (o *Op) decodeReplayed(c *cursor) bool {
	if len(c.b) == 0 || c.b[0] != headFlush {
		return o.decode(c, 0, nil) == nil && o.replayable()
	}
	c.byte()
	*o = Op{Kind: OpFlush, Key: c.bytes(c.limited(MaxStoredKeyBytes))}
	return checkKey(o.Key) == nil && FlushOf(o.Key).valid() // namespaces are never flushed
}

func (o *Op) replayable() bool {
	return (o.Kind == OpPut || o.Kind == OpDelete || o.Kind == OpExpire || o.Kind == OpTxn) && o.KeyOwner == nil
}

// applyReplay applies an OpReplay as far as the shard's slots and the entry's budget go.
func (m *Machine) applyReplay(b Batch, op *Op) (Result, error) {
	if results, ok := bytes.CutPrefix(op.Value, emptyReplay); ok && len(results) > 0 {
		return m.adoptResults(results), nil
	}
	r, ok := decodeReplay(op.Value)
	switch {
	case !ok:
		return Result{Verdict: Faulted}, nil
	case !m.record.Arc.Contains(r.From.Slot):
		return Result{Verdict: WrongShard}, nil
	case m.site.mode != Standby:
		return Result{Verdict: CondFailed}, nil
	}
	m.position.LastVersion = max(m.position.LastVersion, r.Floor)
	verdict, at := Applied, r.From
	for at.Slot < m.record.Arc.To {
		n := 0
		for n < len(r.Ops) && shardmap.SlotOf(r.Ops[n].Key) == at.Slot {
			n++
		}
		cursor := &m.site.cursors[at.Slot-m.record.Arc.From]
		var err error
		if at.Ops, verdict, err = m.replaySlot(b, &r, at, r.Ops[:n], cursor); err != nil {
			return Result{}, err
		}
		if verdict != Applied || !cursor.finished(r.Number) {
			break
		}
		at, r.Ops = ReplayPoint{Slot: at.Slot + 1}, r.Ops[n:]
	}
	return Result{Verdict: verdict, Detail: &Detail{Part: int(at.Slot), Number: int64(at.Ops)}}, m.site.write(b, m.record.Arc.From)
}

// replaySlot applies those of a slot's operations that it lacks, and returns how many it then has.
func (m *Machine) replaySlot(b Batch, r *Replay, from ReplayPoint, ops []Op, cursor *replayCursor) (done uint64, _ Verdict, _ error) {
	follows := *cursor == replayCursor{round: r.Previous}
	switch {
	case r.Previous == AnyRound:
		verdict, err := m.clearSlot(b, r.Number, from.Slot, ops, cursor)
		return 0, verdict, err
	case r.Number == r.Previous && !follows:
		return 0, CondFailed, nil
	case cursor.finished(r.Number):
		return 0, Applied, nil
	case cursor.round != r.Number && !follows, cursor.ops < from.Ops:
		return 0, CondFailed, nil
	}
	for i := cursor.ops - from.Ops; i < uint64(len(ops)); i++ {
		if m.busy() {
			return cursor.ops, Applied, nil
		}
		res, err := m.replayOp(b, from.Slot, &ops[i])
		if err != nil || res.Verdict != Applied {
			return 0, res.Verdict, err
		}
		m.spent.Changed += res.Rewritten // a new TTL copies its value
		*cursor = replayCursor{r.Number, from.Ops + i + 1}
	}
	if from.Slot < r.To.Slot {
		*cursor = replayCursor{round: r.Number}
	}
	return cursor.ops, Applied, nil
}

// clearSlot applies the deletes that fit the entry's budget, unless the slot is being loaded again.
func (m *Machine) clearSlot(b Batch, round uint64, slot shardmap.Slot, deletes []Op, cursor *replayCursor) (Verdict, error) {
	if cursor.round > round {
		return CondFailed, nil
	}
	*cursor = replayCursor{round: round}
	for i := 0; i < len(deletes) && !m.busy(); i++ {
		if res, err := m.replayOp(b, slot, &deletes[i]); err != nil || res.Verdict != Applied {
			return res.Verdict, err
		}
	}
	return Applied, nil
}

// replayOp also removes the index entry that a plain write leaves behind, because no sweep would.
func (m *Machine) replayOp(b Batch, slot shardmap.Slot, op *Op) (Result, error) {
	if op.Kind == OpFlush {
		return m.replayFlush(b, op)
	}
	hasDeadlines, err := m.deadlines.anyDue(b, slot, MaxVersion)
	if err == nil && hasDeadlines && !op.reads() {
		d, t := m.newDecision(b, slot), keyState{key: op.Key}
		if err = d.look(&t); err == nil && t.stored != 0 {
			err = m.unindex(b, slot, t.stored, op.Key)
		}
	}
	if err != nil {
		return Result{}, err
	}
	return m.perform(b, slot, op)
}
