package wrongport

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
)

// DirectEtcdCalls returns an option with which a server of the gRPC port answers the clients of etcd.
func (s Signpost) DirectEtcdCalls() grpc.ServerOption {
	return grpc.InTapHandle(func(ctx context.Context, call *tap.Info) (context.Context, error) {
		if OfMethod(call.FullMethodName) == Etcd {
			return nil, status.Error(codes.Unimplemented, s.Line(string(GRPC), Etcd))
		}
		return ctx, nil
	})
}
