package kvserver

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/shardmap"
)

// This file forwards the operations of a stream whose client cannot reach their leader (docs/design/failures.md).
// They have been checked and admitted like all others. Each gets one attempt, since the client retries.

// These bound the relayed operations of a stream and of a node. Each is a unary call on both nodes, and
// its value is charged only when it has arrived.
const maxStreamRelays, maxNodeRelays = 64, 256

// relay forwards those of a shard's operations that ask for it, and returns the others. Beyond the
// limits, they are redirected as usual.
func (s *Server) relay(t *shardBatch, ops []int32, in requestBatch) (rest []int32) {
	st, isStream := in.responder.(*stream)
	if !isStream || s.opts.Peers == nil || !slices.ContainsFunc(ops, func(i int32) bool { return in.ops[i].Relay }) {
		return ops
	}
	leader, known := t.group.Leader()
	if !known || leader.Node == s.opts.Self {
		return ops
	}
	for _, i := range ops {
		op := in.ops[i]
		if !op.Relay || !st.enterRelay() {
			rest = append(rest, i)
			continue
		}
		if op.Number != 0 && len(op.ClientId) == 0 { // the leader does not know this stream
			op.ClientId, op.LowestOpen = in.caller.client[:], in.caller.lowestOpen
		}
		d := delivery{answers: make([]kvv1.Answer, 1), quota: t.quota, charge: requestBytes(op, in.estimate), reads: isRead(op)}
		group := t.group
		ctx, cancel := context.WithDeadline(st.rpc.Context(), in.deadline(op))
		go func() { // Close waits for it as for any unary call
			defer s.leaveUnary()
			defer st.leaveRelay()
			defer s.untilCut(cancel)()
			a := &d.answers[0]
			proto.Merge(a, s.relayTo(ctx, leader, op))
			if record := group.Record(); a.Error == nil && record.ArcEpoch > op.ArcEpoch {
				a.Record = wire.RecordToProto(record)
			}
			if op.WantLease { // the leader could not revoke it
				a.LeaseResult = kvv1.LeaseResult_LEASE_RESULT_SHARD_CHANGING
			}
			st.outbox.usage.ChargeRewritten(int(a.RewrittenBytes), costOf(op).Renewal)
			st.deliver(d)
		}()
	}
	return rest
}

func (st *stream) enterRelay() bool {
	own, all := st.relays.Add(1), st.server.relays.Add(1)
	if own > maxStreamRelays || all > maxNodeRelays || st.server.enterUnary() != nil {
		st.leaveRelay()
		return false
	}
	return true
}

func (st *stream) leaveRelay() {
	st.relays.Add(-1)
	st.server.relays.Add(-1)
}

func (s *Server) relayTo(ctx context.Context, leader shardmap.LeaderHint, op *kvv1.Operation) *kvv1.Answer {
	target := leadersearch.Target{Node: leader.Node, Shard: leader.Shard, Repeatable: Repeatable(op)}
	attempt, done := s.leaders.Attempt(ctx, target)
	defer done()
	a, err := s.forwardTo(attempt, leader.Node, op)
	if a != nil {
		return a
	}
	if kverr.KindOf(err) != kverr.Unavailable {
		a = leadersearch.Unanswered(target, op.Kind, err)
		a.Id = op.Id
		return a
	}
	err = kverr.New(kverr.NotLeader, "shard %d: the leader is node %s, which this node cannot reach", leader.Shard, leader.Node.Short())
	return &kvv1.Answer{Id: op.Id, Error: s.failure(leader.Shard, err), Leader: wire.HintToProto(s.Leader(leader.Shard))}
}
