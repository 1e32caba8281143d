package ports

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// longestConsoleCall bounds a call that has no deadline. A move can take that long.
const longestConsoleCall = time.Hour

// consoleAdmin is a connection to the admin services for the user of a context. Its calls pass the gate and
// the audit log like those of gRPC.
type consoleAdmin struct {
	self    shardmap.NodeID
	maps    *maps.Holder
	guard   *auth.Guard
	kv      *kvserver.Server
	pool    *peers.Pool
	methods map[string]handler // by full name
}

type handler func(ctx context.Context, decode func(any) error) (any, error)

// RegisterService implements grpc.ServiceRegistrar.
func (a *consoleAdmin) RegisterService(service *grpc.ServiceDesc, server any) {
	for _, m := range service.Methods {
		a.methods["/"+service.ServiceName+"/"+m.MethodName] = func(ctx context.Context, decode func(any) error) (any, error) {
			return m.Handler(server, ctx, decode, nil)
		}
	}
}

// Invoke implements grpc.ClientConnInterface. It serves a call on this node, unless that needs the leader
// of the system shard.
func (a *consoleAdmin) Invoke(ctx context.Context, method string, req, reply any, _ ...grpc.CallOption) error {
	if err := a.guard.AuthorizeMethod(ctx, method, req); err != nil {
		return err
	}
	decode := func(into any) error { proto.Merge(into.(proto.Message), req.(proto.Message)); return nil }
	response, err := a.methods[method](ctx, decode)
	switch {
	case errors.Is(err, kverr.NotLeader):
		return a.invokeOnSystemLeader(ctx, method, req, reply)
	case err == nil:
		proto.Merge(reply.(proto.Message), response.(proto.Message))
	}
	return err
}

func (a *consoleAdmin) invokeOnSystemLeader(ctx context.Context, method string, req, reply any) error {
	request := leadersearch.Request{Shard: leadersearch.OwnerOf(shardmap.SystemArc.From, a.maps.Map)}
	err := a.kv.Leaders().Call(ctx, request, func(ctx context.Context, node shardmap.NodeID) error {
		if node == a.self {
			return kverr.NotLeader
		}
		sent, err := a.pool.To(node, longestConsoleCall, wire.MaybeSent).Call(ctx, method, req, reply)
		if sent == wire.Unsent {
			return kverr.NotLeader
		}
		return err
	})
	if !errors.Is(err, kverr.NotLeader) {
		return err
	}
	return kverr.New(kverr.Unavailable, "the system shard has no reachable leader; the overview and kvctl cluster status show why")
}

// NewStream implements grpc.ClientConnInterface.
func (*consoleAdmin) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, kverr.New(kverr.Invalid, "the console makes no streaming calls")
}
