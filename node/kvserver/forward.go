package kvserver

import (
	"context"
	"fmt"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/leadersearch"
	"github.com/ringfort/ringfort/shardmap"
)

// This file says how a unary operation finds its leader on another node.

// maxLeaderWait bounds how long a unary call waits for a shard to get a leader;
// half of the caller's time left bounds it too, so that the call can still be
// served, or refused with the reason.
const maxLeaderWait = 4 * time.Second

// attempt is one unary operation's search for its leader.
type attempt struct {
	op        *kvv1.Operation
	search    leadersearch.Search
	giveUp    time.Time
	answer    *kvv1.Answer    // the last refusal
	reason    *kvv1.Answer    // the last refusal of another node that was not a redirect
	unreached shardmap.NodeID // a leader that did not respond
	inDoubt   *kvv1.Answer    // of an attempt that may have been applied
}

// serveOrForward serves op here or on the leader, which is one hop away (K4). While
// there is no leader to be reached it waits a while: an election may be going on.
// A write is tried again only after a refusal that means "not applied", or under its request ID (K5).
func (s *Server) serveOrForward(ctx context.Context, op *kvv1.Operation) *kvv1.Answer {
	at := attempt{op: op, search: leadersearch.Search{Skip: s.opts.Self, Tracker: s.leaders}, giveUp: time.Now().Add(leaderWait(ctx))}
	a := s.findLeader(ctx, &at)
	if at.inDoubt != nil && a.Error != nil && !kverr.KindOf(wire.ErrorFromProto(a.Error)).Decided() {
		return at.inDoubt
	}
	return a
}

// Repeatable reports whether sending an operation again has no further effect and gives the same answer.
// The request table does not keep large values that a write returns.
func Repeatable(op *kvv1.Operation) bool {
	return isRead(op) || op.Number != 0 && ReturnedValues(op) == 0
}

func (s *Server) findLeader(ctx context.Context, at *attempt) *kvv1.Answer {
	for {
		changed := s.leaders.Changed() // before looking, so that no change is missed
		setTimeLeft(ctx, at.op)
		s.tryHere(ctx, at)
		if at.answer.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_NOT_LEADER {
			s.forward(ctx, at)
		}
		// The caller does not route, so it cannot follow a split that has overtaken the operation.
		moved := at.answer.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_WRONG_SHARD
		if !moved && !mayBeElection(at.answer.Error) {
			return at.answer
		}
		select {
		case <-changed:
		case <-time.After(min(at.search.Pause(), time.Until(at.giveUp))):
		case <-ctx.Done():
		case <-s.draining:
			return s.noLeader(at)
		}
		if ctx.Err() != nil || !time.Now().Before(at.giveUp) || at.inDoubt == nil && at.search.Futile() {
			return s.noLeader(at)
		}
	}
}

// tryHere gives the operation to this node. A follower here may serve the first attempt at a get.
func (s *Server) tryHere(ctx context.Context, at *attempt) {
	spread := at.answer == nil && MaySpread(at.op)
	at.op.Spread = spread
	at.answer = s.serveHere(ctx, at.op)
	at.op.Spread = false
	if spread && at.answer.Error != nil {
		// The follower may have waited for a silent leader. The wait for another leader starts now.
		at.giveUp = time.Now().Add(leaderWait(ctx))
	}
}

func leaderWait(ctx context.Context) time.Duration {
	left := DefaultTimeLeft
	if at, ok := ctx.Deadline(); ok {
		left = time.Until(at)
	}
	return min(left/2, maxLeaderWait)
}

// mayBeElection reports whether a refusal may pass within an election's time.
func mayBeElection(e *kvv1.Error) bool {
	return e.GetKind() == kvv1.ErrorKind_ERROR_KIND_NOT_LEADER || e.GetKind() == kvv1.ErrorKind_ERROR_KIND_UNAVAILABLE
}

// forward sends an operation that this node has refused to the next node of its search. That node's
// answer replaces the refusal, unless it does not lead either.
func (s *Server) forward(ctx context.Context, at *attempt) {
	record, leader := at.answer.Record, shardmap.NodeID(at.answer.Leader.GetNodeId())
	_, local := s.opts.Shards.Group(shardmap.ShardID(record.GetShard()))
	if !local && !s.namesAnotherMember(at.answer) {
		leader = ""
	}
	node := at.search.Next(leader, func() []shardmap.Replica {
		if local && !isRead(at.op) {
			return nil // this replica will hear of an election, whereas a silent voter would leave the write in doubt
		}
		rec, _ := wire.RecordFromProto(record) // without a descriptor there is nobody to ask
		return rec.Replicas
	})
	if node == "" || s.opts.Peers == nil {
		return
	}
	limited := ctx
	if isRead(at.op) {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, at.search.Timeout(time.Now()))
		defer cancel()
	}
	once, done := s.leaders.Attempt(limited, leadersearch.Target{Node: node, Shard: shardmap.ShardID(record.GetShard()), Repeatable: Repeatable(at.op)})
	defer done()
	a := s.forwardTo(once, node, at.op)
	replaced := once.Err() != nil && limited.Err() == nil
	kind := a.GetError().GetKind()
	callEnds, _ := ctx.Deadline()
	attemptEnds, _ := limited.Deadline()
	switch {
	case a == nil:
		if node == leader {
			at.unreached, at.reason = node, nil
		}
	case replaced && (kind == kvv1.ErrorKind_ERROR_KIND_OUTCOME_UNKNOWN && at.op.Number != 0 || a.Error != nil && isRead(at.op)):
		if !isRead(at.op) {
			at.inDoubt, at.op = a, WithoutRefusal(at.op)
		}
		at.unreached, at.reason, at.giveUp = node, nil, time.Now().Add(leaderWait(ctx))
	case a.Error != nil && attemptEnds.Before(callEnds) && (kind == kvv1.ErrorKind_ERROR_KIND_DEADLINE || !time.Now().Before(attemptEnds)):
		// Only the attempt has run out of time. The wait for another leader starts now.
		at.unreached, at.reason, at.giveUp = node, nil, time.Now().Add(leaderWait(ctx))
	case kind != kvv1.ErrorKind_ERROR_KIND_NOT_LEADER:
		at.answer, at.reason = a, a
		if kind == kvv1.ErrorKind_ERROR_KIND_UNAVAILABLE {
			at.search.Unavailable(shardmap.ShardID(record.GetShard()))
		}
	}
}

// namesAnotherMember reports whether the leader hint of a refusal is worth following. A leader that
// has left its shard, as after a recovery, never learns of its successor.
func (s *Server) namesAnotherMember(a *kvv1.Answer) bool {
	leader := a.GetLeader().GetNodeId()
	return leader != string(s.opts.Self) &&
		slices.ContainsFunc(a.GetRecord().GetReplicas(), func(r *kvv1.Replica) bool { return r.GetNodeId() == leader })
}

// forwardTo sends op to a node. It returns nil when op never left this node.
func (s *Server) forwardTo(ctx context.Context, node shardmap.NodeID, op *kvv1.Operation) *kvv1.Answer {
	setTimeLeft(ctx, op)
	a, err := s.opts.Peers.Forward(ctx, node, op)
	kind := kverr.KindOf(err)
	if kind == kverr.Unavailable {
		return nil
	}
	s.counters.forwarded.Add(1)
	switch {
	case err == nil && a != nil:
		if a.Error == nil {
			a.ServedBy = kvv1.ServedBy_SERVED_BY_FORWARD
		}
		if h, err := wire.HintFromProto(a.Leader); err == nil {
			s.PushLeader(h)
		}
		return a
	case err == nil || kind == kverr.Internal || kind == kverr.OutcomeUnknown:
		err = notAnswered(op, node, err)
	}
	return &kvv1.Answer{Id: op.Id, Error: s.failure(0, err)}
}

// setTimeLeft writes what is left of ctx's time into op; at least 1 µs, since 0
// would mean the default.
func setTimeLeft(ctx context.Context, op *kvv1.Operation) {
	if at, ok := ctx.Deadline(); ok {
		op.TimeLeftUs = uint64(max(time.Until(at), time.Microsecond) / time.Microsecond)
	}
}

// notAnswered is the error for an operation that was sent and not answered (K5).
func notAnswered(op *kvv1.Operation, node shardmap.NodeID, cause error) error {
	kind := kverr.OutcomeUnknown
	if op.Kind == kvv1.OperationKind_OPERATION_KIND_GET {
		kind = kverr.Unavailable // a read may be repeated
	}
	return &kverr.Error{Kind: kind, Node: string(node), Err: cause,
		Message: fmt.Sprintf("the operation was forwarded to node %s, which did not respond: %v", node.Short(), cause)}
}

// noLeader is the answer when there was no leader in time. A group's own refusal says
// more than we could ("no quorum since …").
func (s *Server) noLeader(at *attempt) *kvv1.Answer {
	if at.answer.Error.Kind == kvv1.ErrorKind_ERROR_KIND_UNAVAILABLE {
		return at.answer
	}
	if at.reason != nil {
		return at.reason
	}
	shard := shardmap.ShardID(at.answer.Error.Shard)
	err := kverr.New(kverr.Unavailable, "shard %d has no known leader", shard)
	if at.unreached != "" {
		err = kverr.New(kverr.Unavailable, "shard %d: its leader, node %s, is unreachable", shard, at.unreached.Short())
	}
	return &kvv1.Answer{Id: at.op.Id, Error: s.failure(shard, err)}
}
