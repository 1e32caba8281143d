package cleanup

import (
	"errors"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/txn/holds"
	"github.com/ringfort/ringfort/shardmap"
)

// sweepBatch is how many entries of the expiration index one proposal sweeps. With batchPause, a shard
// removes some ten thousand keys per second.
const sweepBatch = 512

// maxSweepDelay bounds the wait for holds, so that keys are still removed within a second of their TTL.
const maxSweepDelay = 500 * time.Millisecond

// sweep proposes one batch of expired keys. What may not have been applied is read again at the next tick.
func (r *Replica) sweep() (pause time.Duration, more bool) {
	ops, slots, err := r.collect()
	if err != nil {
		r.env.ReadFailed("could not read the expiration index", err)
	}
	if len(ops) == 0 {
		return 0, false
	}
	var write holds.Write
	r.env.Locks.Holds().Await(&write, ops, maxSweepDelay)
	applied := r.propose(ops)
	r.env.Locks.Holds().Leave(&write)
	if !applied {
		r.putBack(slots)
	}
	return batchPause, applied && len(ops) >= sweepBatch
}

func (r *Replica) putBack(slots []dueSlot) {
	for _, s := range slots {
		r.deadlines.note(s.slot, s.due)
	}
}

// collect returns the sweeps that are due and their slots, even those that it found before an error.
func (r *Replica) collect() (ops []state.Op, slots []dueSlot, err error) {
	indexRead := r.indexRead.Swap(true) // first, so that a state that is replaced meanwhile is read again
	shard := r.env.Shard()
	if !indexRead {
		if err := r.readDeadlines(shard.Slots); err != nil {
			r.indexRead.Store(false)
			return nil, nil, err
		}
		r.index.audited.Store(0) // it skips the slots that were not known yet
	}
	var locked []dueSlot // put back only at the end, or they would be taken again at once
	defer func() { r.putBack(locked) }()
	for len(ops) < sweepBatch {
		taken, ok := r.deadlines.take(shard.Time)
		if !ok {
			break
		}
		if !shard.Slots.Contains(taken.slot) { // a split has given it away
			continue
		}
		due, next, err := r.due(taken.slot, shard.Time, sweepBatch-len(ops))
		if err != nil {
			r.deadlines.note(taken.slot, taken.due)
			return ops, slots, err
		}
		free := due
		if r.env.Locks.Busy() {
			free = r.queueLocked(due)
		}
		if len(free) < len(due) {
			locked = append(locked, taken)
		} else if next != 0 {
			r.deadlines.note(taken.slot, next)
		}
		if len(free) > 0 {
			ops, slots = append(ops, free...), append(slots, taken)
		}
	}
	return ops, slots, nil
}

// queueLocked has the sweeps of locked keys wait for their turn (TX9), and returns the others.
func (r *Replica) queueLocked(sweeps []state.Op) (free []state.Op) {
	locked := make(map[string][]state.Op)
	for i, op := range sweeps {
		if len(r.env.Locks.Holders(sweeps[i:i+1])) == 0 {
			free = append(free, op)
		} else {
			locked[string(op.Key)] = append(locked[string(op.Key)], op)
		}
	}
	for key, ops := range locked {
		r.env.Locks.QueueRemoval(key, func(done func()) {
			r.Expire(ops, time.Now().Add(proposalTimeout), func(error) { done() }) // collect finds what remains
		})
	}
	return free
}

// readDeadlines notes the first deadline of every slot of the arc. A slot without
// any is jumped over: the seek lands on the next key, whatever it is.
func (r *Replica) readDeadlines(arc shardmap.Arc) (err error) {
	from, to := state.Span(arc)
	it, err := r.env.DB.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for slot := arc.From; slot < arc.To; {
		first, _ := state.DeadlineSpan(slot)
		if !it.SeekGE(first) {
			break
		}
		found, deadline, _, ok := state.ParseDeadlineKey(it.Key())
		if ok {
			r.deadlines.note(found, deadline)
			slot = found + 1
			continue
		}
		next, err := state.SlotOfKey(it.Key())
		if err != nil {
			return err
		}
		// A later kind of this slot, or an earlier one of another.
		slot = max(slot+1, next)
	}
	return it.Error()
}

// due reads up to limit entries of a slot's index that are due at now, and returns
// the deadline of the first that is left, 0 if there is none.
func (r *Replica) due(slot shardmap.Slot, now uint64, limit int) (ops []state.Op, next uint64, err error) {
	var damage error
	from, to := state.DeadlineSpan(slot)
	err = r.env.Deadlines.Walk(from, to, false, func(entry, _ []byte) bool {
		_, deadline, key, sound := state.ParseDeadlineKey(entry)
		if !sound {
			damage = kverr.New(kverr.Internal, "shard %d: malformed key %x in the expiration index", r.env.ID, entry)
			return false
		}
		if deadline > now || len(ops) == limit {
			next = deadline
			return false
		}
		ops = append(ops, state.Op{Kind: state.OpSweep, Key: append([]byte(nil), key...), Deadline: deadline})
		return true
	})
	return ops, next, errors.Join(err, damage)
}
