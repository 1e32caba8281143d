package node

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/shardmap"
)

// longestConsoleCall bounds a call that has no deadline. A move can take that long.
const longestConsoleCall = time.Hour

// consoleAdmin is a connection to the admin services for the user of a context. Its calls pass the gate and
// the audit log like those of gRPC.
type consoleAdmin struct {
	n       *Node
	methods map[string]func(ctx context.Context, decode func(any) error) (any, error) // by full name
}

func newConsoleAdmin(n *Node) consoleAdmin {
	a := consoleAdmin{n, make(map[string]func(context.Context, func(any) error) (any, error))}
	adminv1.RegisterAdminServer(a, consoleService{adminService{n: n}})
	adminv1.RegisterSettingsServer(a, settingsService(n))
	adminv1.RegisterClientsServer(a, clientsService{n: n})
	return a
}

// RegisterService implements grpc.ServiceRegistrar.
func (a consoleAdmin) RegisterService(service *grpc.ServiceDesc, server any) {
	for _, m := range service.Methods {
		a.methods["/"+service.ServiceName+"/"+m.MethodName] = func(ctx context.Context, decode func(any) error) (any, error) {
			return m.Handler(server, ctx, decode, nil)
		}
	}
}

// Invoke implements grpc.ClientConnInterface. It serves a call on this node, unless that needs the leader
// of the system shard.
func (a consoleAdmin) Invoke(ctx context.Context, method string, req, reply any, _ ...grpc.CallOption) error {
	caller, right := access.From(ctx), access.OfMethod(method)
	if err := a.n.audited(ctx, caller, method, right, req, nil, a.n.access.Call(caller, right)); err != nil {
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

// invokeOnSystemLeader asks the members of the system shard in turn, beginning with the last known leader.
func (a consoleAdmin) invokeOnSystemLeader(ctx context.Context, method string, req, reply any) error {
	candidates := []shardmap.NodeID{a.n.kv.Leader(shardmap.SystemShard).Node}
	record, _ := a.n.maps.Map().Shard(shardmap.SystemShard)
	for _, r := range record.Replicas {
		if r.Node != candidates[0] {
			candidates = append(candidates, r.Node)
		}
	}
	for _, node := range candidates {
		if node == "" || node == a.n.self.ID {
			continue
		}
		sent, err := a.n.pool.To(node, longestConsoleCall, wire.MaybeSent).Call(ctx, method, req, reply)
		if sent == wire.MaybeSent && !errors.Is(err, kverr.NotLeader) {
			return err
		}
	}
	return kverr.New(kverr.Unavailable, "the system shard has no reachable leader; the overview shows why")
}

// NewStream implements grpc.ClientConnInterface.
func (consoleAdmin) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, kverr.New(kverr.Invalid, "the console makes no streaming calls")
}
