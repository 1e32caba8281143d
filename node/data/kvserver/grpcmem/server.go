package grpcmem

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/internal/grpccodec"
)

// response tells the codec which call and connection a message is for.
type response struct {
	message proto.Message
	call    context.Context
	conn    *conn
}

// Codec returns the codec of protobuf, extended by the responses of a [Registrar]'s services.
func Codec() encoding.CodecV2 { return codec{} }

type codec struct{ grpccodec.Codec }

// Marshal implements encoding.CodecV2.
func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	r, ok := v.(*response)
	if !ok {
		return c.Codec.Marshal(v)
	}
	return grpccodec.Encode(r.message, func(size int) (mem.Buffer, []byte) { return newBuffer(r.call, &r.conn.unsent, size) })
}

// Registrar registers services whose responses are charged. The server must use [Codec].
func Registrar(server grpc.ServiceRegistrar) grpc.ServiceRegistrar { return registrar{server} }

type registrar struct{ server grpc.ServiceRegistrar }

// RegisterService implements grpc.ServiceRegistrar.
func (r registrar) RegisterService(original *grpc.ServiceDesc, service any) {
	desc := *original
	desc.Methods, desc.Streams = slices.Clone(desc.Methods), slices.Clone(desc.Streams)
	for i := range desc.Methods {
		desc.Methods[i].Handler = chargeCall(desc.Methods[i].Handler)
	}
	for i := range desc.Streams {
		desc.Streams[i].Handler = chargeStream(desc.Streams[i].Handler)
	}
	r.server.RegisterService(&desc, service)
}

func chargeCall(serve grpc.MethodHandler) grpc.MethodHandler {
	return func(service any, ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor) (any, error) {
		result, err := serve(service, ctx, decode, interceptor)
		if c := connOf(ctx); c != nil && err == nil {
			return &response{result.(proto.Message), ctx, c}, nil
		}
		return result, err
	}
}

func chargeStream(serve grpc.StreamHandler) grpc.StreamHandler {
	return func(service any, stream grpc.ServerStream) error {
		if c := connOf(stream.Context()); c != nil {
			stream = &serverStream{stream, response{call: stream.Context(), conn: c}}
		}
		return serve(service, stream)
	}
}

type serverStream struct {
	grpc.ServerStream
	out response // one at a time is sent
}

// SendMsg implements grpc.ServerStream.
func (s *serverStream) SendMsg(message any) error {
	s.out.message = message.(proto.Message)
	err := s.ServerStream.SendMsg(&s.out)
	s.out.message = nil
	return err
}
