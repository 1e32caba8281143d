package kvserver

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

// This file has the calls with one operation, for clients without a stream.

// Get implements kvv1.KVServer.
func (s *Server) Get(ctx context.Context, r *kvv1.GetRequest) (*kvv1.GetResponse, error) {
	return unary(ctx, s, kvop.GetOperation(r), kvop.GetResponse)
}

// Put implements kvv1.KVServer.
func (s *Server) Put(ctx context.Context, r *kvv1.PutRequest) (*kvv1.PutResponse, error) {
	return unary(ctx, s, kvop.PutOperation(r), kvop.PutResponse)
}

// Delete implements kvv1.KVServer.
func (s *Server) Delete(ctx context.Context, r *kvv1.DeleteRequest) (*kvv1.DeleteResponse, error) {
	return unary(ctx, s, kvop.DeleteOperation(r), kvop.DeleteResponse)
}

// Add implements kvv1.KVServer.
func (s *Server) Add(ctx context.Context, r *kvv1.AddRequest) (*kvv1.AddResponse, error) {
	return unary(ctx, s, kvop.AddOperation(r), kvop.AddResponse)
}

// Expire implements kvv1.KVServer.
func (s *Server) Expire(ctx context.Context, r *kvv1.ExpireRequest) (*kvv1.ExpireResponse, error) {
	return unary(ctx, s, kvop.ExpireOperation(r), kvop.ExpireResponse)
}

// Txn implements kvv1.KVServer.
func (s *Server) Txn(ctx context.Context, r *kvv1.TxnRequest) (*kvv1.TxnResponse, error) {
	response, err := unary(ctx, s, kvop.TxnOperation(r), kvop.TxnResponse)
	if limit := int(r.GetMaxResponseBytes()); err == nil && limit > 0 && proto.Size(response) > limit {
		response.Leaves, response.DetailDropped = nil, true
	}
	return response, err
}

func unary[R any](ctx context.Context, s *Server, op *kvv1.Operation, response func(*kvv1.Answer) R) (r R, err error) {
	a, err := s.call(ctx, op)
	if err != nil {
		return r, err
	}
	return response(a), nil
}

// call serves one unary operation, here or at most one hop away.
func (s *Server) call(ctx context.Context, op *kvv1.Operation) (*kvv1.Answer, error) {
	if err := s.enterUnary(); err != nil {
		return nil, wire.StatusFromError(err)
	}
	defer s.leaveUnary()
	s.countUnary()
	kvop.StoreKeys(op, database.From(ctx))
	usage, cost := s.usage(ctx), costOf(op)
	cost.Requests-- // the call itself has been counted
	usage.Charge(cost)
	memory := usage.Memory(s.memory)
	charge := requestBytes(op, firstReadEstimate)
	if !memory.Reserve(charge, 0) {
		return nil, wire.StatusFromError(memory.Refusal())
	}
	defer memory.Adjust(-charge)
	left := DefaultTimeLeft
	if at, ok := ctx.Deadline(); ok {
		left = min(time.Until(at), MaxTimeLeft)
	}
	ctx, cancel := context.WithTimeout(ctx, left)
	defer s.untilCut(cancel)()
	a := s.serveOrForward(ctx, op)
	if value := valueBytes(a); value > 0 { // until the handler returns; then package grpcmem charges it
		switch {
		case memory.Hold(value, 0):
			defer memory.Adjust(-value)
		case op.Kind == kvv1.OperationKind_OPERATION_KIND_GET:
			return nil, wire.StatusFromError(memory.Refusal())
		default: // it was applied
			s.countMemoryRefusal()
			a.Previous, a.Leaves, a.DetailDropped = nil, nil, true
		}
	}
	if a.Error != nil {
		return nil, wire.StatusFromError(wire.ErrorFromProto(a.Error))
	}
	usage.Charge(userlimit.Cost{Bytes: returnedBytes(a)})
	usage.ChargeRewritten(int(a.RewrittenBytes), cost.Renewal)
	return a, nil
}

// ServeOperation serves one operation on this node only: it is what a peer's
// Forward comes to. The answer says NOT_LEADER, and where to go instead, when this node
// cannot serve it. Its time is the shorter of time_left_us and ctx's deadline.
func (s *Server) ServeOperation(ctx context.Context, op *kvv1.Operation) *kvv1.Answer {
	if err := s.enterUnary(); err != nil {
		return &kvv1.Answer{Id: op.Id, Error: s.failure(0, err)}
	}
	defer s.leaveUnary()
	s.countUnary()
	charge := requestBytes(op, firstReadEstimate)
	if !s.memory.Reserve(charge, 0) {
		return &kvv1.Answer{Id: op.Id, Error: s.failure(0, s.refuseForMemory())}
	}
	defer s.memory.Adjust(-charge)
	ctx, cancel := context.WithCancel(ctx)
	defer s.untilCut(cancel)()
	return s.serveHere(ctx, []*kvv1.Operation{op})
}

func (s *Server) countUnary() {
	s.counters.frames.Add(1)
	s.counters.operations.Add(1)
}

// serveHere runs a frame of one operation.
func (s *Server) serveHere(ctx context.Context, frame []*kvv1.Operation) *kvv1.Answer {
	op := frame[0]
	if s.opts.ClusterID() == "" {
		return &kvv1.Answer{Id: op.Id, Error: s.failure(0, kverr.New(kverr.NotInitialized,
			"this node does not belong to a cluster yet: wait until it has joined one, or form a new cluster with kvctl cluster init"))}
	}
	in := requestBatch{ops: frame, caller: &caller{}, arrived: time.Now()}
	if !isRead(op) {
		in.owner = s.ownerOf(ctx)
	}
	if at, ok := ctx.Deadline(); ok {
		in.latest = workDeadline(in.arrived, at)
	}
	waiter := s.newWaiter(1)
	defer waiter.close()
	in.responder = waiter
	p := &routing{}
	s.groupByShard(ctx, p, in)
	p.admitAll()
	s.dispatch(p, in)
	select {
	case d := <-waiter.deliveries:
		return s.finish(d)
	case <-ctx.Done():
	}
	select { // both were ready: the answer is worth more
	case d := <-waiter.deliveries:
		return s.finish(d)
	default:
		return &kvv1.Answer{Id: op.Id, Error: s.failure(0, timeOver(op))}
	}
}

// workDeadline leaves time for the answer to reach a caller with deadline at: a refusal
// with its reason is worth more than the caller's own "deadline exceeded".
func workDeadline(now, at time.Time) time.Time {
	return at.Add(-min(at.Sub(now)/16, 100*time.Millisecond))
}

// timeOver is the error for an operation that a group did not answer in time (K5).
func timeOver(op *kvv1.Operation) error {
	if op.Kind == kvv1.OperationKind_OPERATION_KIND_GET {
		return kverr.New(kverr.Deadline, "the deadline expired before the read completed")
	}
	return kverr.New(kverr.OutcomeUnknown, "the deadline expired before the write was acknowledged")
}

func (s *Server) finish(d delivery) *kvv1.Answer {
	for i := range d.redirects {
		if r := &d.redirects[i]; i == 0 || !r.copyFrom(&d.redirects[i-1]) {
			s.fillRedirect(r)
		}
	}
	return &d.answers[0]
}
