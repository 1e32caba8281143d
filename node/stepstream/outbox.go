package stepstream

import (
	"context"
	"runtime"
	"slices"
	"sync"

	"github.com/ringfort/ringfort/internal/wake"
)

const (
	// batchBytes is the size at which a message is full. A larger item is sent alone.
	batchBytes = 256 << 10
	// itemOverhead stands for the small fields of a step or response.
	itemOverhead = 128
)

// outbox has the items that wait for the sender of a stream.
type outbox[T comparable] struct {
	size  func(T) int
	ready chan struct{} // something may be waiting
	taken chan struct{} // something has been taken

	mu    sync.Mutex
	items []T
	bytes int
}

func newOutbox[T comparable](size func(T) int) *outbox[T] {
	return &outbox[T]{size: size, ready: make(chan struct{}, 1), taken: make(chan struct{}, 1)}
}

func (o *outbox[T]) push(item T) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.items, o.bytes = append(o.items, item), o.bytes+o.size(item)
	wake.Up(o.ready)
}

// withdraw reports whether the item was still waiting. If so, it will not be sent.
func (o *outbox[T]) withdraw(item T) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	i := slices.Index(o.items, item)
	if i >= 0 {
		o.items, o.bytes = slices.Delete(o.items, i, i+1), o.bytes-o.size(item)
	}
	return i >= 0
}

// take removes the oldest items, as many as fit into a message.
func (o *outbox[T]) take() []T {
	o.mu.Lock()
	defer o.mu.Unlock()
	n, bytes := 0, 0
	for n < len(o.items) && (n == 0 || bytes+o.size(o.items[n]) <= batchBytes) {
		n, bytes = n+1, bytes+o.size(o.items[n])
	}
	batch := slices.Clone(o.items[:n])
	o.items, o.bytes = slices.Delete(o.items, 0, n), o.bytes-bytes
	wake.Up(o.taken)
	return batch
}

// awaitRoom waits until at most limit bytes are waiting. Only one goroutine may call it.
func (o *outbox[T]) awaitRoom(ctx context.Context, limit int) error {
	for o.waiting() > limit {
		select {
		case <-o.taken:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (o *outbox[T]) waiting() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.bytes
}

// drain passes batches to send until that fails or ctx ends.
func (o *outbox[T]) drain(ctx context.Context, send func([]T) error) error {
	for {
		select {
		case <-o.ready:
		case <-ctx.Done():
			return ctx.Err()
		}
		runtime.Gosched() // a log entry wakes many goroutines at once: let the others push too
		for batch := o.take(); len(batch) > 0; batch = o.take() {
			if err := send(batch); err != nil {
				return err
			}
		}
	}
}
