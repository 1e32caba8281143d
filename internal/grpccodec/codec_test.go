package grpccodec

import (
	"bytes"
	"testing"

	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func TestBuffersFitTheirSize(t *testing.T) {
	capacities := make(map[any]int)
	for size := 0; size < 1<<30; size += 1 + size>>12 {
		class, capacity := classOf(size)
		if capacity < size || capacity > max(size+size/4, minBufferBytes) {
			t.Fatalf("%d bytes get a buffer of %d", size, capacity)
		}
		if other, seen := capacities[class]; seen && other != capacity {
			t.Fatalf("one class has buffers of %d and %d bytes", other, capacity)
		}
		capacities[class] = capacity
	}
}

func TestMessagesSurviveTheReuseOfTheirBuffers(t *testing.T) {
	var sent, received []proto.Message
	for size := 100 << 10; size > 0; size = size * 19 / 20 {
		in, out := wrapperspb.Bytes(bytes.Repeat([]byte{byte(len(sent))}, size)), new(wrapperspb.BytesValue)
		encoded, err := Codec{}.Marshal(in)
		if err != nil {
			t.Fatal(err)
		}
		data := encoded.Materialize()
		encoded.Free()
		frames := mem.BufferSlice{mem.SliceBuffer(data[:1]), mem.SliceBuffer(data[1:])}
		if err := (Codec{}).Unmarshal(frames, out); err != nil {
			t.Fatal(err)
		}
		sent, received = append(sent, in), append(received, out)
	}
	for i := range sent {
		if !proto.Equal(sent[i], received[i]) {
			t.Errorf("message %d has changed", i)
		}
	}
}

func TestAPartlyOverwrittenBufferIsNotSent(t *testing.T) {
	for _, later := range []int{2000, 8000} {
		message := wrapperspb.Bytes(make([]byte, 4000))
		_, err := Encode(message, func(size int) (mem.Buffer, []byte) {
			message.Value = make([]byte, later)
			data := make([]byte, size)
			return mem.SliceBuffer(data), data
		})
		if err == nil {
			t.Errorf("a value that changed from 4000 to %d bytes was sent", later)
		}
	}
}
