package concurrency

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/node/ports/etcd/kv"
	"github.com/ringfort/ringfort/node/ports/etcd/lease"
	"github.com/ringfort/ringfort/node/ports/etcd/session"
	"github.com/ringfort/ringfort/node/ports/etcd/watch"
)

// The texts and the code are etcd's.
var (
	errExpired     = status.Error(codes.Unknown, "mutex: session is expired")
	errNotLeader   = status.Error(codes.Unknown, "election: not leader")
	errNoLeader    = status.Error(codes.Unknown, "election: no leader")
	errNeedsLeader = status.Error(codes.Unknown, `"leader" field must be provided`)
)

// server acts through the other services, which check the caller's permissions.
type server struct {
	kv      kv.Server
	leases  lease.Server
	watches *watch.Server
}

// Register adds both services.
func Register(to grpc.ServiceRegistrar, leases lease.Server, watches *watch.Server) {
	s := &server{leases: leases, watches: watches}
	locks := &grpc.ServiceDesc{ServiceName: "v3lockpb.Lock", HandlerType: (*any)(nil)}
	addMethod(locks, "Lock", s.lock)
	addMethod(locks, "Unlock", s.unlock)
	to.RegisterService(locks, s)

	elections := &grpc.ServiceDesc{ServiceName: "v3electionpb.Election", HandlerType: (*any)(nil)}
	addMethod(elections, "Campaign", s.campaign)
	addMethod(elections, "Proclaim", s.proclaim)
	addMethod(elections, "Leader", s.leader)
	addMethod(elections, "Resign", s.resign)
	elections.Streams = []grpc.StreamDesc{{StreamName: "Observe", ServerStreams: true, Handler: s.observe}}
	to.RegisterService(elections, s)
}

func addMethod(to *grpc.ServiceDesc, name string, serve func(context.Context, request) (proto.Message, error)) {
	handle := func(ctx context.Context, req any) (any, error) {
		res, err := serve(ctx, request{req.(proto.Message).ProtoReflect()})
		return res, withoutCode(err)
	}
	method := grpc.MethodDesc{MethodName: name}
	method.Handler = func(service any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		req := newMessage(name + "Request")
		if err := decode(req); err != nil {
			return nil, err
		}
		return intercept(ctx, req, &grpc.UnaryServerInfo{Server: service, FullMethod: "/" + to.ServiceName + "/" + name}, handle)
	}
	to.Methods = append(to.Methods, method)
}

// withoutCode reports the errors of the other services as etcd does here: with their text, and the code Unknown.
func withoutCode(err error) error {
	if err == nil {
		return nil
	}
	if known, ok := errors.AsType[rpctypes.EtcdError](rpctypes.Error(session.Error(err))); ok {
		return status.Error(codes.Unknown, known.Error())
	}
	return err
}
