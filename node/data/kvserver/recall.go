package kvserver

import (
	"context"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

// This file looks for an earlier attempt before a write is refused for a quota or a low disk (AD9). The
// lookup is a read, so it also works on a disk that has no room for a log entry.

// errUnsettled makes clients and ports retry until that attempt has ended.
var errUnsettled = &kverr.Error{Kind: kverr.Overloaded, RetryAfter: busyRetry,
	Message: "an earlier attempt of the write is still in progress, and may be applied; retry with the same request ID"}

// keepForRecall reports whether a refused write stays in the batch, because it may be a retry.
func (t *shardBatch) keepForRecall(index int32, op *kvv1.Operation, refusal error) bool {
	if op.Number == 0 || kverr.KindOf(refusal) != kverr.NoSpace {
		return false
	}
	if t.noRoom == nil {
		t.noRoom = make(map[int32]error)
	}
	t.noRoom[index] = refusal
	return true
}

func (t *shardBatch) separateRefused(writes []int32) (admitted, refused []int32) {
	if t.noRoom == nil {
		return writes, nil
	}
	for _, index := range writes {
		if t.noRoom[index] == nil {
			admitted = append(admitted, index)
		} else {
			refused = append(refused, index)
		}
	}
	return admitted, refused
}

// retriesAsRecall takes over a batch that its group has refused, because space ran out after it was routed.
func (b *writeBatch) retriesAsRecall(err error) bool {
	if kverr.KindOf(err) != kverr.NoSpace || b.coordinated || b.refusals != nil || len(b.requests()) == 0 {
		return false
	}
	b.turn = nil
	b.refusals = slices.Repeat([]error{err}, len(b.write.Ops))
	b.server.answerRefused(b)
	return true
}

// answerRefused answers a batch that has refusals. It counts as parked, which bounds its goroutine.
func (s *Server) answerRefused(b *writeBatch) {
	if err := s.enterParked(b); err != nil {
		b.done(nil, 0, err)
		return
	}
	go func() {
		defer s.leaveParked()
		ctx, cancel := context.WithDeadline(s.life, b.write.Deadline)
		defer cancel()
		results, version, err := b.recall(ctx, b.write.Ops)
		s.unpark(b)
		b.done(results, version, err)
	}()
}

// requests returns the requests of the batch, all unmarked.
func (b *writeBatch) requests() map[state.RequestKey]bool {
	requests := make(map[state.RequestKey]bool)
	for i := range b.write.Ops {
		if r := &b.write.Ops[i].Request; r.Number != 0 {
			requests[r.Key()] = false
		}
	}
	return requests
}

// recall looks for other attempts in the order in which those advance.
func (b *writeBatch) recall(ctx context.Context, ops []state.Op) ([]state.Result, uint64, error) {
	inFlight := b.requests()
	for _, held := range b.server.heldWrites.Range {
		for key := range held.(map[state.RequestKey]bool) {
			if _, wanted := inFlight[key]; wanted {
				inFlight[key] = true
			}
		}
	}
	b.server.holds().MarkInFlight(inFlight, &b.inFlight)
	return b.group.Recall(ctx, ops, inFlight)
}

// failureOf is the error for the write at i, which was not applied.
func (b *writeBatch) failureOf(i int, r *state.Result, op *state.Op) *kvv1.Error {
	switch {
	case r.Verdict == state.Unsettled:
		return b.server.failure(b.shard, errUnsettled)
	case r.Verdict == state.NoSpace && b.refusals != nil:
		return b.server.failure(b.shard, b.refusals[i])
	}
	return b.verdict(r, op)
}

// homeShard is the shard in which the transaction of a batch begins.
type homeShard struct {
	localShard
	batch *writeBatch
}

// Apply implements txn.Shard for a first step.
func (h homeShard) Apply(ctx context.Context, op state.Op) (res state.Result, refusal error) {
	if h.batch.refusals != nil {
		refusal = h.batch.refusals[0]
	} else {
		res, refusal = h.localShard.Apply(ctx, op)
	}
	if kverr.KindOf(refusal) != kverr.NoSpace || op.Request.Number == 0 {
		return res, refusal
	}
	results, _, err := h.batch.recall(ctx, []state.Op{op})
	if err != nil {
		return state.Result{}, err
	}
	switch results[0].Verdict {
	case state.NoSpace:
		return state.Result{}, refusal
	case state.Unsettled:
		return state.Result{}, errUnsettled
	case state.WrongShard:
		return state.Result{}, kvop.Refusal(&results[0], &op)
	}
	return results[0], nil
}
