package etcd

import (
	"context"
	"net"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/data/namespaces"
	"github.com/ringfort/ringfort/node/ports/etcd/kv"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
	"github.com/ringfort/ringfort/node/ports/etcd/watch"
)

// Options configure a Server.
type Options struct {
	Listener   net.Listener // the server closes it
	Executor   *executor.Executor
	Namespaces *namespaces.Client
}

// Server serves etcd's protocol on one listener.
type Server struct {
	o       Options
	grpc    *grpc.Server
	watches *watch.Server
	running sync.WaitGroup
}

// Start serves until Shutdown.
func Start(o Options) *Server {
	s := &Server{o: o}
	s.grpc = grpc.NewServer(grpc.UnaryInterceptor(s.unary), grpc.StreamInterceptor(s.stream), grpc.WaitForHandlers(true))
	pb.RegisterKVServer(s.grpc, kv.Server{})
	s.watches = watch.New(o.Executor)
	pb.RegisterWatchServer(s.grpc, s.watches)
	s.running.Go(func() { _ = s.grpc.Serve(o.Listener) })
	return s
}

func (s *Server) begin(ctx context.Context) (context.Context, error) {
	ctx, err := s.o.Executor.Authenticate(ctx, executor.Credentials{Port: "etcd"})
	if err != nil {
		return nil, err
	}
	return session.With(ctx, &session.Session{Namespace: s.o.Namespaces.Open(database.DefaultNamespace), ClusterID: 1, MemberID: 1}), nil
}

func (s *Server) unary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, serve grpc.UnaryHandler) (any, error) {
	ctx, err := s.begin(ctx)
	if err != nil {
		return nil, session.Error(err)
	}
	res, err := serve(ctx, req)
	return res, session.Error(err)
}

func (s *Server) stream(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, serve grpc.StreamHandler) error {
	ctx, err := s.begin(stream.Context())
	if err == nil {
		err = serve(service, sessionStream{stream, ctx})
	}
	return session.Error(err)
}

type sessionStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context implements grpc.ServerStream.
func (s sessionStream) Context() context.Context { return s.ctx }

// Shutdown returns when no handler runs.
func (s *Server) Shutdown(context.Context) error {
	s.watches.Stop()
	defer s.watches.Wait()
	s.grpc.Stop()
	s.running.Wait()
	return nil
}
