package kvserver

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/grpccodec"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/node/data/kvserver/grpcmem"
)

// This file says how frames that would take too much memory are refused before they are
// decoded.

// MaxFrameItems bounds the operations of a frame, or of a call, with the compares and
// operations of their transactions. Empty ones take two bytes on the wire and some three
// hundred in memory: without this bound a frame of 4 MiB would be decoded to most of a
// gigabyte, before the memory of clients could be accounted for.
const MaxFrameItems = 32 << 10

// The largest transaction must fit in a frame, and the largest value in a small transaction.
const (
	_ = uint(MaxFrameItems - 1 - txnsize.MaxParts)
	_ = uint(txnsize.MaxBytes - MaxValueCeiling - frameSlack - txnsize.SmallParts*txnsize.PartBytes)
)

// minItemBytes is the least that an item takes on the wire: a tag and a length.
const minItemBytes = 2

// ServerOptions are what the gRPC server needs on which Register is called.
func (s *Server) ServerOptions() []grpc.ServerOption {
	return append(s.DatabaseOptions(),
		grpc.MaxRecvMsgSize(max(s.limits.MaxFrameBytes, s.limits.AcceptedFrameBytes)),
		grpc.ForceServerCodecV2(boundedCodec{grpcmem.Codec()}),
	)
}

// Register adds the data API to a gRPC server that was built with ServerOptions.
func (s *Server) Register(to grpc.ServiceRegistrar) {
	s.register(to, kvv1.KV_ServiceDesc, kvv1.File_kv_v1_kv_proto, s)
	s.register(to, kvv1.Ranges_ServiceDesc, kvv1.File_kv_v1_ranges_proto, s.Ranges())
	s.register(to, kvv1.Checks_ServiceDesc, kvv1.File_kv_v1_checks_proto, s.Checks())
	s.register(to, kvv1.Snapshots_ServiceDesc, kvv1.File_kv_v1_snapshots_proto, s.Snapshots())
	s.register(to, kvv1.Watches_ServiceDesc, kvv1.File_kv_v1_watches_proto, s.Watches())
}

// register adds the only service of a file, with the bounds on what it decodes.
func (s *Server) register(to grpc.ServiceRegistrar, desc grpc.ServiceDesc, file protoreflect.FileDescriptor, service any) {
	methods := file.Services().Get(0).Methods()
	desc.Methods, desc.Streams = slices.Clone(desc.Methods), slices.Clone(desc.Streams)
	for i := range desc.Methods {
		m := &desc.Methods[i]
		m.Handler = s.boundedCall(m.Handler, shapeOf(methods.ByName(protoreflect.Name(m.MethodName)).Input()))
	}
	for i := range desc.Streams {
		m := &desc.Streams[i]
		if shape := shapeOf(methods.ByName(protoreflect.Name(m.StreamName)).Input()); shape != nil {
			m.Handler = s.boundedStream(m.Handler, shape)
		}
	}
	grpcmem.Registrar(to).RegisterService(&desc, service)
}

func (s *Server) boundedCall(serve grpc.MethodHandler, shape *shape) grpc.MethodHandler {
	return func(srv any, ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor) (any, error) {
		bounded := func(message any) error {
			in := inbound{message: message, shape: shape, memory: s.memory, maxValue: s.sizes.Load().MaxValueBytes}
			if err := decode(&in); err != nil {
				return err
			}
			return s.bound(&in)
		}
		return serve(srv, ctx, bounded, interceptor)
	}
}

func (s *Server) boundedStream(serve grpc.StreamHandler, shape *shape) grpc.StreamHandler {
	return func(srv any, stream grpc.ServerStream) error {
		return serve(srv, &boundedStream{ServerStream: stream, server: s, in: inbound{shape: shape}})
	}
}

// boundedStream is a stream whose frames are counted before they are decoded.
type boundedStream struct {
	grpc.ServerStream
	server *Server
	in     inbound // one at a time is received
}

// RecvMsg implements grpc.ServerStream.
func (b *boundedStream) RecvMsg(message any) error {
	b.in.message = message
	defer func() { b.in.message = nil }()
	if err := b.ServerStream.RecvMsg(&b.in); err != nil {
		return err
	}
	return b.server.bound(&b.in)
}

// bound is the status of what was refused.
func (s *Server) bound(in *inbound) error {
	switch in.refused {
	case kverr.None:
		return nil
	case kverr.Overloaded:
		return wire.StatusFromError(s.refuseForMemory())
	}
	if in.value > in.maxValue {
		s.countUnary()
		s.countFailure(OpPut, kvv1.ErrorKind_ERROR_KIND_TOO_LARGE)
		return s.fault(kverr.TooLarge, valueTooLarge, in.value, in.maxValue)
	}
	return s.fault(kverr.TooLarge, "more than %d operations and comparisons, including those inside transactions, in one frame or call", MaxFrameItems)
}

// inbound is what a message is to be decoded into, for the codec. gRPC turns a codec's
// error into one of its own, so a refusal takes this way.
type inbound struct {
	message any
	shape   *shape          // nil: it has no items
	memory  *clientmem.Pool // charged for a call while it is decoded; then the call is. Nil for frames
	refused kverr.Kind      // None: it was not

	value, maxValue int // the size of a large put's value, and its limit
}

// boundedCodec is the codec of protobuf, but decodes no inbound message with too many
// items, no put with too large a value, nor a call that there is no memory for.
type boundedCodec struct{ encoding.CodecV2 }

// Unmarshal implements encoding.CodecV2. Most frames are too short to have too many
// items, and are not looked at.
func (c boundedCodec) Unmarshal(data mem.BufferSlice, v any) error {
	in, ok := v.(*inbound)
	if !ok {
		return c.CodecV2.Unmarshal(data, v)
	}
	if _, put := in.message.(*kvv1.PutRequest); put && data.Len() > in.maxValue {
		if in.value = putValueBytes(data); in.value > in.maxValue {
			in.refused = kverr.TooLarge
			return nil
		}
	}
	if bytes := data.Len(); in.memory != nil {
		if !in.memory.Reserve(bytes, 0) {
			in.refused = kverr.Overloaded
			return nil
		}
		defer in.memory.Adjust(-bytes)
	}
	if in.shape != nil && data.Len() > minItemBytes*MaxFrameItems {
		whole := data.MaterializeToBuffer(grpccodec.Pool{})
		defer whole.Free()
		if in.shape.count(whole.ReadOnlyData(), MaxFrameItems) < 0 {
			in.refused = kverr.TooLarge
			return nil
		}
		data = mem.BufferSlice{whole}
	}
	return c.CodecV2.Unmarshal(data, in.message)
}

// putValueField is the number of PutRequest.value.
const putValueField = 2

// putValueBytes returns the size of the value in an encoded PutRequest, without copying any of it. It
// returns 0 for an encoding that it leaves to the decoder.
func putValueBytes(data mem.BufferSlice) (size int) {
	r := data.Reader()
	defer r.Close()
	for r.Remaining() > 0 {
		tag, err := binary.ReadUvarint(r)
		if err != nil {
			return 0
		}
		number, kind := protowire.DecodeTag(tag)
		n, err := binary.ReadUvarint(r) // the field itself, or its length
		if err == nil && kind == protowire.VarintType {
			continue
		}
		if err != nil || kind != protowire.BytesType || n > uint64(r.Remaining()) {
			return 0
		}
		_, _ = r.Discard(int(n)) // so many remain
		if number == putValueField {
			size = int(n) // the last one counts
		}
	}
	return size
}

// shape says where a message has items: the messages in its repeated fields, and in
// those of the messages in it.
type shape struct {
	repeated bool // the field that this is the message of
	fields   []*shape
	// With one field only: the first byte of its tag, however that is encoded. Where
	// it does not occur there is nothing to count, and most operations end here.
	only byte
}

// shapeOf is nil for a message without items. It does not end for messages that contain
// themselves; there are none.
func shapeOf(message protoreflect.MessageDescriptor) *shape {
	s, found := new(shape), 0
	fields := message.Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if f.Message() == nil {
			continue
		}
		inner := shapeOf(f.Message())
		if inner == nil {
			if !f.IsList() {
				continue
			}
			inner = new(shape)
		}
		inner.repeated = f.IsList()
		for len(s.fields) <= int(f.Number()) {
			s.fields = append(s.fields, nil)
		}
		s.fields[f.Number()] = inner
		found++
		s.only = protowire.AppendTag(nil, f.Number(), protowire.BytesType)[0] | 0x80
	}
	switch {
	case found == 0:
		return nil
	case found > 1 || len(s.fields) <= shortTag:
		s.only = 0
	}
	return s
}

// shortTag is the first field number whose tag has more than one byte. Only such a
// tag begins with a byte that is rare in text.
const shortTag = 16

// count subtracts the items of an encoded message from left, and ends below 0. It stops
// at what is malformed; the decoder refuses that.
func (s *shape) count(b []byte, left int) int {
	if len(s.fields) == 0 || s.only != 0 && bytes.IndexByte(b, s.only) < 0 {
		return left
	}
	for len(b) > 0 && left >= 0 {
		number, kind, n := consumeTag(b)
		if n < 0 {
			return left
		}
		b = b[n:]
		if kind != protowire.BytesType {
			if n = protowire.ConsumeFieldValue(number, kind, b); n < 0 {
				return left
			}
			b = b[n:]
			continue
		}
		value, n := protowire.ConsumeBytes(b)
		if n < 0 {
			return left
		}
		b = b[n:]
		if int(number) >= len(s.fields) || s.fields[number] == nil {
			continue
		}
		field := s.fields[number]
		if field.repeated {
			left--
		}
		left = field.count(value, left)
	}
	return left
}

// consumeTag is protowire.ConsumeTag, faster for tags of one byte.
func consumeTag(b []byte) (protowire.Number, protowire.Type, int) {
	if b[0] >= 0x80 || b[0] < 1<<3 {
		return protowire.ConsumeTag(b)
	}
	return protowire.Number(b[0] >> 3), protowire.Type(b[0] & 7), 1
}
