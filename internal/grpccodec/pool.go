package grpccodec

import (
	"math/bits"
	"sync"
)

const (
	minBufferBytes = 2 << 10
	// classBits gives each power of two four size classes, so at most a fifth of a buffer is unused.
	classBits = 2
)

var classes [bits.UintSize << classBits]sync.Pool

// classOf returns the smallest size class that holds size bytes.
func classOf(size int) (class *sync.Pool, capacity int) {
	last := max(size, minBufferBytes) - 1
	shift := bits.Len(uint(last)) - 1 - classBits
	steps := last >> shift
	return &classes[shift<<classBits+steps], (steps + 1) << shift
}

// Pool is a mem.BufferPool whose buffers still hold earlier messages.
type Pool struct{}

// Get implements mem.BufferPool.
func (Pool) Get(size int) *[]byte {
	class, capacity := classOf(size)
	if buffer, ok := class.Get().(*[]byte); ok {
		*buffer = (*buffer)[:size]
		return buffer
	}
	return new(make([]byte, size, capacity))
}

// Put implements mem.BufferPool.
func (Pool) Put(buffer *[]byte) {
	if class, capacity := classOf(cap(*buffer)); cap(*buffer) == capacity {
		class.Put(buffer)
	}
}
