package kvserver

import (
	"bytes"
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/data/watchhub"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

// This file applies a user's rate limits to the contents of streams.

// usage returns nil for a caller that is not limited here.
func (s *Server) usage(ctx context.Context) *userlimit.User {
	if s.opts.Usage == nil {
		return nil
	}
	return s.opts.Usage(ctx)
}

// costOf counts a transaction as the operations of its longer branch, and its ranges.
func costOf(op *kvv1.Operation) userlimit.Cost {
	then, otherwise := len(op.Txn.GetThen()), len(op.Txn.GetOtherwise())
	_, data := kvop.MeasureTxn(op.Txn)
	return userlimit.Cost{
		Requests: max(1, then, otherwise) + kvop.CountRanges(op.Txn), Bytes: len(op.Key) + len(op.Value) + data,
		Renewal: userlimit.RenewalOf(op),
	}
}

// returnedBytes is the size of the values in an answer.
func returnedBytes(a *kvv1.Answer) int { return valueBytes(a) - leafOverhead*len(a.Leaves) }

// chargeRewritten charges the user of a stream. Any other write may have been forwarded, so the node that
// has admitted it charges what its answer says (UL1, UL7).
func (b *writeBatch) chargeRewritten(a *kvv1.Answer, op *state.Op, rewritten int) {
	a.RewrittenBytes += uint64(rewritten)
	if st, ok := b.responder.(*stream); ok {
		st.outbox.usage.ChargeRewritten(rewritten, renewalOf(op))
	}
}

// renewalOf is userlimit.RenewalOf for an operation in the form that a shard takes.
func renewalOf(op *state.Op) userlimit.Renewal {
	kind := userlimit.PlainRenewal
	if t := op.Txn; t != nil && len(t.Compares) == 1 && len(t.Then) == 1 && len(t.Else) == 0 && bytes.Equal(t.Compares[0].Key, t.Then[0].Key) {
		op, kind = &t.Then[0], userlimit.GuardedRenewal
	}
	if op.Kind != state.OpExpire || op.Previous {
		return userlimit.NoRenewal
	}
	return kind
}

// refuseOverLimit answers operations with a refusal after its delay. They stay in flight until then, which
// slows their client down, while the stream is still read for its cache lease messages (UL3).
func (st *stream) refuseOverLimit(frame *kvv1.ClientFrame, in requestBatch, refusal *userlimit.Refusal) bool {
	delay := refusal.Delay
	for i, op := range in.ops {
		st.routing.refuse(i, refusal, redirect{})
		delay = min(delay, time.Until(in.deadline(op))/2) // after a timeout, the outcome would be unknown
	}
	if in.overLimit = st.server.failure(0, refusal); delay > 0 {
		in.responder = delayedResponder{st, delay}
	}
	return st.submit(frame, in)
}

// overLimitAnswers share one error. They are not counted as failures, because the node is not overloaded.
func overLimitAnswers(refused []refusal, in requestBatch) delivery {
	d := delivery{answers: make([]kvv1.Answer, len(refused))}
	for i := range refused {
		d.answers[i].Id, d.answers[i].Error = in.ops[refused[i].index].Id, in.overLimit
	}
	return d
}

type delayedResponder struct {
	stream *stream
	delay  time.Duration
}

// deliver implements responder. A stream that has ended in the meantime drops the answers.
func (r delayedResponder) deliver(d delivery) {
	memory, held := r.stream.outbox.memory, opOverhead*len(d.answers)
	if !memory.Hold(held, 1) {
		r.stream.deliver(d)
		return
	}
	time.AfterFunc(r.delay, func() {
		memory.Adjust(-held)
		r.stream.deliver(d)
	})
}

// pace applies the bandwidth limit to the changes in a batch. Progress is free.
func (call *serverStream) pace(batch *watchhub.Batch) error {
	bytes := 0
	for i := range batch.Events {
		bytes += batch.Events[i].SetBytes
	}
	return call.usage.Pace(call.ctx, bytes)
}
