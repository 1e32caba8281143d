package etcd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/data/kvserver/grpcmem"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/node/ports/etcd/gateway"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
)

// call is the context of a call: that of its transport, with the values of its login and its own session.
type call struct {
	context.Context
	login   *login
	session session.Session
}

func newCall(ctx context.Context, l *login) *call {
	return &call{Context: ctx, login: l, session: l.session}
}

// Value implements context.Context.
func (c *call) Value(key any) any {
	if key == (session.Key{}) {
		return &c.session
	}
	if value := c.login.values.Value(key); value != nil {
		return value
	}
	return c.Context.Value(key)
}

// needsNoLogin reports whether a method serves callers who are not known.
func needsNoLogin(method string) bool {
	return method == pb.Auth_Authenticate_FullMethodName || method == pb.Auth_AuthStatus_FullMethodName ||
		strings.HasPrefix(method, "/grpc.health.v1.")
}

// waits reports whether a unary method may wait without a limit, so that it is supervised like a stream.
func waits(method string) bool {
	return method == "/v3lockpb.Lock/Lock" || method == "/v3electionpb.Election/Campaign"
}

// begin identifies the caller, and obeys the metadata of the call.
func (s *Server) begin(ctx context.Context) (*call, error) {
	if !utf8.ValidString(firstValue(ctx, rpctypes.MetadataClientAPIVersionKey)) {
		return nil, rpctypes.ErrGRPCInvalidClientAPIVersion
	}
	l, err := s.identify(ctx)
	if err != nil {
		return nil, err
	}
	grpcmem.ChargeTo(ctx, l.memory)
	gateway.ChargeTo(ctx, l.memory)
	c := newCall(ctx, l)
	if requiresLeader(ctx) {
		err = s.awaitLeader(c)
	}
	return c, err
}

// unary implements grpc.UnaryServerInterceptor.
func (s *Server) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, serve grpc.UnaryHandler) (res any, err error) {
	if needsNoLogin(info.FullMethod) {
		res, err = serve(ctx, req)
	} else {
		res, err = s.serveUnary(ctx, req.(proto.Message), info.FullMethod, serve)
	}
	return res, statusOf(info.FullMethod, err)
}

func (s *Server) serveUnary(ctx context.Context, req proto.Message, method string, serve grpc.UnaryHandler) (res any, err error) {
	c, err := s.begin(ctx)
	if err != nil {
		return nil, err
	}
	size := proto.Size(req)
	memory := c.login.memory.NewWorkAccount()
	defer memory.Release() // the transport charges the encoded response
	if err := memory.Reserve(size); err != nil {
		return nil, err
	}
	if refusal := c.login.usage.Admit(userlimit.Cost{Requests: 1, Bytes: size}); refusal != nil {
		return nil, refusal.Wait(ctx)
	}
	if waits(method) {
		res, err = s.serveWaiting(c, req, serve)
	} else {
		c.session.Memory = memory
		res, err = serve(c, req)
	}
	if errors.Is(err, mvcc.ErrNoNamespace) { // the client does not know which one its user has
		return nil, fmt.Errorf("%s: %w", c.session.Name(), err)
	}
	if err == nil {
		c.login.usage.Charge(userlimit.Cost{Bytes: proto.Size(res.(proto.Message))})
	}
	return res, err
}

func (s *Server) serveWaiting(c *call, req any, serve grpc.UnaryHandler) (any, error) {
	ctx, done := s.supervise(c)
	defer done()
	res, err := serve(ctx, req)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return res, err
}

// stream implements grpc.StreamServerInterceptor.
func (s *Server) stream(service any, transport grpc.ServerStream, info *grpc.StreamServerInfo, serve grpc.StreamHandler) error {
	if service == nil || needsNoLogin(info.FullMethod) { // gRPC has no service for an unknown method
		return serve(service, transport)
	}
	return statusOf(info.FullMethod, s.serveStream(service, transport, info, serve))
}

func (s *Server) serveStream(service any, transport grpc.ServerStream, info *grpc.StreamServerInfo, serve grpc.StreamHandler) error {
	c, err := s.begin(transport.Context())
	if err != nil {
		return err
	}
	if err := s.o.Guard.NotPrimary(); err != nil {
		return err
	}
	if info.IsClientStream { // clients give up their watches and leases if such a stream is refused (UL3)
		c.login.usage.Exempt(c)
	} else if refusal := c.login.usage.Admit(userlimit.Cost{Requests: 1}); refusal != nil {
		return refusal.Wait(c)
	}
	ctx, done := s.supervise(c)
	defer done()
	// A handler that waits in Recv or Send learns of the end only when this function has returned.
	result := make(chan error, 1)
	stream := &callStream{ServerStream: transport, ctx: ctx, usage: c.login.usage, bidirectional: info.IsClientStream, role: s.o.Guard.NotPrimary}
	s.running.Go(func() { result <- serve(service, stream) })
	select {
	case err = <-result:
	case <-ctx.Done():
	}
	switch {
	case s.stopping.Err() != nil: // the service may have noticed it first
		return rpctypes.ErrGRPCStopped
	case ctx.Err() != nil:
		return context.Cause(ctx)
	}
	return err
}

// callStream is a stream as its handler sees it.
type callStream struct {
	grpc.ServerStream
	ctx           context.Context
	usage         *userlimit.User
	bidirectional bool // its service counts the contents
	role          func() error
}

// Context implements grpc.ServerStream.
func (s *callStream) Context() context.Context { return s.ctx }

// SendMsg implements grpc.ServerStream.
func (s *callStream) SendMsg(message any) error {
	if !s.bidirectional {
		if err := s.usage.PaceScan(s.ctx, proto.Size(message.(proto.Message))); err != nil {
			return err
		}
	}
	if err := s.role(); err != nil {
		return err
	}
	return s.ServerStream.SendMsg(message)
}
