package httpapi

import (
	"bytes"
	"io"
	"sync"

	"github.com/ringfort/ringfort/internal/clientmem"
)

const (
	// firstPartBytes is what a body is charged before any of it has arrived.
	firstPartBytes = 4 << 10
	// pooledPartBytes is the size up to which the parts of a body grow.
	pooledPartBytes = 64 << 10
)

var pooledParts = sync.Pool{New: func() any { return new([pooledPartBytes]byte) }}

// bodyBuffer collects a request body in parts, and joins them only when it is complete. A body that is
// refused on the way therefore takes no more than its charge, and leaves little garbage.
type bodyBuffer struct {
	parts  [][]byte
	unused []byte // the end of the last part
	size   int    // what has been read
}

// grow charges and adds a part to a full buffer, which may have up to most bytes in all.
func (b *bodyBuffer) grow(most int, memory *clientmem.Account) error {
	size := min(max(b.size, firstPartBytes), pooledPartBytes, most-b.size)
	if err := memory.Reserve(size); err != nil {
		return err
	}
	if size == pooledPartBytes {
		b.unused = pooledParts.Get().(*[pooledPartBytes]byte)[:]
	} else {
		b.unused = make([]byte, size)
	}
	b.parts = append(b.parts, b.unused)
	return nil
}

func (b *bodyBuffer) readOnce(r io.Reader) error {
	n, err := r.Read(b.unused)
	b.unused, b.size = b.unused[n:], b.size+n
	return err
}

// bytes returns what has been read, which remains valid after free.
func (b *bodyBuffer) bytes() []byte {
	if len(b.parts) == 0 {
		return nil
	}
	last := b.parts[len(b.parts)-1]
	last = last[:len(last)-len(b.unused)] // a pooled part still holds an earlier body
	if len(b.parts) == 1 {
		return last // the first part is never pooled
	}
	b.parts[len(b.parts)-1] = last
	return bytes.Join(b.parts, nil)
}

func (b *bodyBuffer) free() {
	for _, part := range b.parts {
		if cap(part) == pooledPartBytes {
			pooledParts.Put((*[pooledPartBytes]byte)(part[:pooledPartBytes]))
		}
	}
}
