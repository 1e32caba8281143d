package grpccodec

import (
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/internal/kverr"
)

// Codec is an encoding.CodecV2 with the same wire format as gRPC's default.
type Codec struct{}

// Name is empty, so that requests keep the content type application/grpc, without a subtype.
func (Codec) Name() string { return "" }

// Marshal implements encoding.CodecV2.
func (Codec) Marshal(v any) (mem.BufferSlice, error) {
	message, ok := v.(proto.Message)
	if !ok {
		return nil, notAMessage(v)
	}
	return Encode(message, func(size int) (mem.Buffer, []byte) {
		data := Pool{}.Get(size)
		return mem.NewBuffer(data, Pool{}), *data
	})
}

// Encode encodes a message into the buffer that allocate returns together with its bytes. Small
// messages do not use allocate, because gRPC does not report when it frees them.
func Encode(message proto.Message, allocate func(size int) (mem.Buffer, []byte)) (mem.BufferSlice, error) {
	size, options := proto.Size(message), proto.MarshalOptions{UseCachedSize: true}
	if mem.IsBelowBufferPoolingThreshold(size) {
		data, err := options.Marshal(message)
		return mem.BufferSlice{mem.SliceBuffer(data)}, err
	}
	buffer, data := allocate(size)
	encoded, err := options.MarshalAppend(data[:0], message)
	if err == nil && len(encoded) != size { // the buffer would reveal a part of an earlier message
		err = kverr.New(kverr.Internal, "a %T changed while it was encoded", message)
	}
	if err != nil {
		buffer.Free()
		return nil, err
	}
	return mem.BufferSlice{buffer}, nil
}

// Unmarshal implements encoding.CodecV2. The message shares no memory with data or the pool.
func (Codec) Unmarshal(data mem.BufferSlice, v any) error {
	message, ok := v.(proto.Message)
	if !ok {
		return notAMessage(v)
	}
	whole := data.MaterializeToBuffer(Pool{})
	defer whole.Free()
	return proto.Unmarshal(whole.ReadOnlyData(), message)
}

func notAMessage(v any) error { return kverr.New(kverr.Internal, "%T is not a protobuf message", v) }
