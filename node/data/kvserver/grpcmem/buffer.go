package grpcmem

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc/mem"

	"github.com/ringfort/ringfort/internal/grpccodec"
)

var buffers grpccodec.Pool

// buffer is an encoded response, which is charged until gRPC has written or dropped it. It acts as its own
// pool, to which gRPC returns the bytes then.
type buffer struct {
	mem.Buffer
	call    context.Context
	in      *generation
	charged int

	freed, released atomic.Bool
}

// newBuffer returns a charged buffer of size bytes, and those bytes, which are not cleared.
func newBuffer(call context.Context, unsent *messages, size int) (*buffer, []byte) {
	in := unsent.add(size) // first, because a large allocation can wait for the garbage collector
	data := buffers.Get(size)
	in.grow(cap(*data) - size)
	b := &buffer{call: call, in: in, charged: cap(*data)}
	b.Buffer = mem.NewBuffer(data, b)
	return b, *data
}

// Free implements mem.Buffer. gRPC never returns a response that it queues just after its call has ended,
// but leaves it to the garbage collector. The sender frees its reference right after queueing, so a call
// that has ended by the first Free is not charged any longer.
func (b *buffer) Free() {
	if !b.freed.Swap(true) && b.call.Err() != nil {
		b.release()
	}
	b.Buffer.Free()
}

// Get implements mem.BufferPool.
func (*buffer) Get(size int) *[]byte { return buffers.Get(size) }

// Put implements mem.BufferPool.
func (b *buffer) Put(data *[]byte) {
	b.release()
	buffers.Put(data)
}

func (b *buffer) release() {
	if !b.released.Swap(true) {
		b.in.remove(b.charged)
	}
}
