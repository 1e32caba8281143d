package auth

import (
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/reflection"
	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/kvserver/grpcmem"
)

// RegisterReflection lets tools such as grpcurl discover the services of a server that has the guard's
// options. The responses count toward the client memory and the user's bandwidth, like those of a scan.
func RegisterReflection(server *grpc.Server) { reflection.Register(pacingRegistrar{server}) }

type pacingRegistrar struct{ *grpc.Server }

// RegisterService implements grpc.ServiceRegistrar.
func (r pacingRegistrar) RegisterService(original *grpc.ServiceDesc, service any) {
	desc := *original
	desc.Streams = slices.Clone(desc.Streams)
	for i, method := range original.Streams {
		desc.Streams[i].Handler = func(service any, stream grpc.ServerStream) error {
			return method.Handler(service, pacedStream{stream})
		}
	}
	grpcmem.Registrar(r.Server).RegisterService(&desc, service)
}

type pacedStream struct{ grpc.ServerStream }

// SendMsg implements grpc.ServerStream.
func (s pacedStream) SendMsg(message any) error {
	ctx := s.Context()
	if err := access.From(ctx).Usage.Pace(ctx, proto.Size(message.(proto.Message))); err != nil {
		return err
	}
	return s.ServerStream.SendMsg(message)
}
