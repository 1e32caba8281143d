package kvtest

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

// The calls of the data API. Faults are injected here; a real node's server does the rest.

// Get implements the KV gRPC service. Tests should use [Server.Client] instead.
func (s *Server) Get(ctx context.Context, r *kvv1.GetRequest) (*kvv1.GetResponse, error) {
	return unary(ctx, s, kvop.GetOperation(r), r, s.node.Get)
}

// Put implements the KV gRPC service. Tests should use [Server.Client] instead.
func (s *Server) Put(ctx context.Context, r *kvv1.PutRequest) (*kvv1.PutResponse, error) {
	return unary(ctx, s, kvop.PutOperation(r), r, s.node.Put)
}

// Delete implements the KV gRPC service. Tests should use [Server.Client] instead.
func (s *Server) Delete(ctx context.Context, r *kvv1.DeleteRequest) (*kvv1.DeleteResponse, error) {
	return unary(ctx, s, kvop.DeleteOperation(r), r, s.node.Delete)
}

// Add implements the KV gRPC service. Tests should use [Server.Client] instead.
func (s *Server) Add(ctx context.Context, r *kvv1.AddRequest) (*kvv1.AddResponse, error) {
	return unary(ctx, s, kvop.AddOperation(r), r, s.node.Add)
}

// Expire implements the KV gRPC service. Tests should use [Server.Client] instead.
func (s *Server) Expire(ctx context.Context, r *kvv1.ExpireRequest) (*kvv1.ExpireResponse, error) {
	return unary(ctx, s, kvop.ExpireOperation(r), r, s.node.Expire)
}

// Txn implements the KV gRPC service. Tests should use [Server.Client] instead.
func (s *Server) Txn(ctx context.Context, r *kvv1.TxnRequest) (*kvv1.TxnResponse, error) {
	return unary(ctx, s, kvop.TxnOperation(r), r, s.node.Txn)
}

func unary[Q, R any](ctx context.Context, s *Server, op *kvv1.Operation, r Q, serve func(context.Context, Q) (*R, error)) (*R, error) {
	faults, err := s.inject(ctx, kindOf(op), func(m *Match) bool { return m.fitsOp(op) })
	if err != nil {
		return nil, err
	}
	response, err := serve(ctx, r)
	if faults.drop {
		return nil, errLost
	}
	return response, err
}

// kindOf is the operation's kind as a Match names it.
func kindOf(op *kvv1.Operation) Kind { return Kind(min(max(op.GetKind(), 0), math.MaxUint8)) }

// errLost is how a client sees a connection that breaks.
var errLost = status.Error(codes.Unavailable, "the test closed the connection before the response was sent")

// inject decides which faults a call gets, waits for its Delay, and returns the error that
// it is refused with.
func (s *Server) inject(ctx context.Context, kind Kind, fits func(*Match) bool) (injected, error) {
	by := s.faults.inject(kind, fits)
	s.wait(ctx, by.delay)
	if by.refusal != nil {
		return by, wire.StatusFromError(wire.ErrorFromProto(by.refusal.GetError()))
	}
	return by, nil
}

// wait waits as long as a Delay says; nil for none.
func (s *Server) wait(ctx context.Context, f *Fault) {
	if f == nil {
		return
	}
	select {
	case <-time.After(f.delay):
	case <-f.lifted:
	case <-s.closing:
	case <-ctx.Done():
	}
}

// Scan implements the KV gRPC service. Tests should use [Server.Client] instead.
func (s *Server) Scan(r *kvv1.ScanRequest, rpc grpc.ServerStreamingServer[kvv1.ScanPage]) error {
	faults, err := s.inject(rpc.Context(), Scan, func(m *Match) bool { return m.fitsRange(r.GetFrom(), r.GetTo()) })
	if err != nil {
		return err
	}
	if faults.drop {
		rpc = breaking[kvv1.ScanPage]{rpc, func(*kvv1.ScanPage) bool { return true }}
	}
	return s.node.Scan(r, rpc)
}

// Watch implements the KV gRPC service. Tests should use [Server.Client] instead.
func (s *Server) Watch(r *kvv1.WatchRequest, rpc grpc.ServerStreamingServer[kvv1.WatchFrame]) error {
	faults, err := s.inject(rpc.Context(), Watch, func(m *Match) bool { return m.fitsRange(r.GetFrom(), r.GetTo()) })
	if err != nil {
		return err
	}
	if faults.drop {
		rpc = breaking[kvv1.WatchFrame]{rpc, func(f *kvv1.WatchFrame) bool { return len(f.GetSets()) > 0 }}
	}
	return s.node.Watch(r, rpc)
}

// breaking is a stream that breaks in place of the first message that lost chooses.
type breaking[M any] struct {
	grpc.ServerStreamingServer[M]
	lost func(*M) bool
}

func (b breaking[M]) Send(message *M) error {
	if b.lost(message) {
		return errLost
	}
	return b.ServerStreamingServer.Send(message)
}

// Stream implements the KV gRPC service. Tests should use [Server.Client] instead.
func (s *Server) Stream(rpc grpc.BidiStreamingServer[kvv1.ClientFrame, kvv1.ServerFrame]) error {
	ctx, end := context.WithCancelCause(rpc.Context())
	defer end(nil)
	st := &stream{BidiStreamingServer: rpc, server: s, ctx: ctx, end: end, greeted: make(chan struct{})}
	err := s.node.Stream(st)
	if errors.Is(context.Cause(ctx), errLost) {
		return errLost
	}
	return err
}

// stream is a client's stream as the node sees it: without the operations that get a fault.
// Those are served one by one.
type stream struct {
	grpc.BidiStreamingServer[kvv1.ClientFrame, kvv1.ServerFrame]
	server *Server
	ctx    context.Context
	end    context.CancelCauseFunc
	client []byte // the id that the hello names

	mu      sync.Mutex // one Send at a time
	sent    bool
	greeted chan struct{} // closed when the node has answered the hello
}

func (st *stream) Context() context.Context { return st.ctx }

func (st *stream) Recv() (*kvv1.ClientFrame, error) {
	frame, err := st.BidiStreamingServer.Recv()
	if err != nil {
		return nil, err
	}
	if frame.GetHello() != nil {
		st.client = frame.GetHello().GetClientId()
	}
	arrived := time.Now()
	frame.Operations = slices.DeleteFunc(frame.Operations, func(op *kvv1.Operation) bool {
		faults := st.server.faults.inject(kindOf(op), func(m *Match) bool { return m.fitsOp(op) })
		if faults == (injected{}) {
			return false
		}
		if len(op.GetClientId()) == 0 {
			op.ClientId, op.LowestOpen = st.client, frame.GetLowestOpen()
		}
		st.server.running.Go(func() { st.serve(op, faults, arrived) })
		return true
	})
	return frame, nil
}

// serve serves an operation that gets a fault.
func (st *stream) serve(op *kvv1.Operation, faults injected, arrived time.Time) {
	s := st.server
	s.wait(context.Background(), faults.delay) // an operation under way goes on without its client
	var a *kvv1.Answer
	if r := faults.refusal; r != nil {
		a = &kvv1.Answer{Id: op.GetId(), Error: r.GetError(), Found: r.GetFound(), Version: r.GetVersion()}
	} else {
		ctx, cancel := context.WithDeadline(context.Background(), arrived.Add(timeLeft(op)))
		defer cancel()
		a = s.node.ServeOperation(ctx, op)
	}
	if faults.drop {
		st.end(errLost)
		return
	}
	select {
	case <-st.greeted:
		_ = st.Send(&kvv1.ServerFrame{Answers: []*kvv1.Answer{a}}) // it fails when the stream is over
	case <-st.ctx.Done():
	}
}

func timeLeft(op *kvv1.Operation) time.Duration {
	if op.GetTimeLeftUs() == 0 {
		return kvserver.DefaultTimeLeft
	}
	return time.Duration(min(op.GetTimeLeftUs(), uint64(kvserver.MaxTimeLeft/time.Microsecond))) * time.Microsecond
}

func (st *stream) Send(frame *kvv1.ServerFrame) error {
	st.mu.Lock()
	defer st.mu.Unlock()
	err := st.BidiStreamingServer.Send(frame)
	if !st.sent {
		st.sent = true
		close(st.greeted)
	}
	return err
}
