package standby

import (
	"context"
	"slices"
	"sort"
	"sync/atomic"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// batchBytes bounds a batch, unless it has only one operation.
const batchBytes = 512 << 10

// sender passes a round's operations for consecutive slots to their shards, one batch at a time. It must
// be given all operations of a slot or none, because it numbers them.
type sender struct {
	shards
	round    state.Round
	at       state.ReplayPoint // the shards have everything before it
	next     state.ReplayPoint // after the last operation that was added
	end      shardmap.Slot
	finished *atomic.Int64 // counts the slots before at, unless it is nil

	ops    []state.Op
	points []state.ReplayPoint // of each operation
	bytes  int
}

// replay runs a round. It calls fill with a sender for each shard.
func (s shards) replay(ctx context.Context, round state.Round, atOnce int, fill func(*sender) error) error {
	return s.each(atOnce, func(slots shardmap.Arc) error {
		to := &sender{shards: s, round: round, at: state.ReplayPoint{Slot: slots.From}, end: slots.To}
		if err := fill(to); err != nil {
			return err
		}
		return to.flush(ctx, state.ReplayPoint{Slot: slots.To})
	})
}

func (s *sender) add(ctx context.Context, ops ...state.Op) error {
	for _, op := range ops {
		if slot := shardmap.SlotOf(op.Key); slot != s.next.Slot {
			s.next = state.ReplayPoint{Slot: slot}
		}
		size := state.OpSize(&op)
		if s.bytes+size > batchBytes {
			if err := s.flush(ctx, s.next); err != nil {
				return err
			}
		}
		if !s.next.Before(s.at) {
			s.ops, s.points, s.bytes = append(s.ops, op), append(s.points, s.next), s.bytes+size
		}
		s.next.Ops++
	}
	return nil
}

// flush returns when the shards have everything before a point, which follows the batch.
func (s *sender) flush(ctx context.Context, to state.ReplayPoint) error {
	for s.at.Before(to) {
		if err := s.send(ctx, to); err != nil {
			return err
		}
	}
	s.bytes = 0
	return nil
}

// send offers the batch to one shard, and drops what that has afterward.
func (s *sender) send(ctx context.Context, to state.ReplayPoint) error {
	batch := state.Replay{Round: s.round, From: s.at, To: to, Ops: s.ops}
	reached, err := s.direct(ctx, &peerv1.DirectRequest{Slot: uint32(s.at.Slot), Replay: batch.Encode()})
	if err != nil {
		return err
	}
	if s.finished != nil {
		s.finished.Add(int64(min(reached.Slot, s.end) - s.at.Slot))
	}
	n := sort.Search(len(s.points), func(i int) bool { return !s.points[i].Before(reached) })
	s.at, s.ops, s.points = reached, slices.Delete(s.ops, 0, n), slices.Delete(s.points, 0, n)
	return nil
}
