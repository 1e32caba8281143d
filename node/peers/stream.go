package peers

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/wake"
)

// Released nodes depend on both durations.
const (
	heartbeatInterval = time.Second
	// SilenceTimeout is how long a stream with heartbeats may be silent, and so how long a paused node
	// can delay its users.
	SilenceTimeout = 3 * time.Second
)

var errSilent = fmt.Errorf("the peer was silent for %v", SilenceTimeout)

// Batching says how an Outbox forms its messages.
type Batching[T any] struct {
	// Limit bounds the sum of the sizes in a batch. A larger item is sent alone.
	Limit int
	Size  func(T) int
	// Heartbeats sends a batch at regular intervals even if it is empty, as [Receive] expects.
	Heartbeats bool
	// Yield lets other runnable goroutines push their items before an idle sender takes a batch.
	Yield bool
}

// Outbox is the send queue of a stream. It sends items in order and at most once, and no timer delays
// them to fill a batch. Its owner must bound what it pushes. It is safe for concurrent use.
type Outbox[T comparable] struct {
	batching Batching[T]
	ready    chan struct{} // something may be waiting
	taken    chan struct{} // something has been taken

	mu     sync.Mutex
	items  []T
	size   int
	forced bool // the next batch is sent even if it is empty
}

// NewOutbox returns an outbox, which sends nothing until Drain is called.
func NewOutbox[T comparable](b Batching[T]) *Outbox[T] {
	return &Outbox[T]{batching: b, ready: make(chan struct{}, 1), taken: make(chan struct{}, 1)}
}

// Push queues an item. It never waits.
func (o *Outbox[T]) Push(item T) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.items = append(o.items, item)
	o.size += o.batching.Size(item)
	wake.Up(o.ready)
}

// ForceSend causes another batch to be sent, even if it is empty.
func (o *Outbox[T]) ForceSend() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.forced = true
	wake.Up(o.ready)
}

// Withdraw reports whether the item was still queued. If so, it will never be sent (TX2).
func (o *Outbox[T]) Withdraw(item T) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	i := slices.Index(o.items, item)
	queued := i >= 0
	if queued {
		o.items = slices.Delete(o.items, i, i+1)
		o.size -= o.batching.Size(item)
	}
	return queued
}

// AwaitRoom waits until the size of the queue is at most limit. Only one goroutine may call it.
func (o *Outbox[T]) AwaitRoom(ctx context.Context, limit int) error {
	for o.queuedSize() > limit {
		select {
		case <-o.taken:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (o *Outbox[T]) queuedSize() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.size
}

// Drain passes batches to send until that fails or ctx ends. Only one goroutine may call it.
func (o *Outbox[T]) Drain(ctx context.Context, send func([]T) error) error {
	var heartbeat <-chan time.Time
	if o.batching.Heartbeats {
		heartbeat = time.Tick(heartbeatInterval)
	}
	for {
		select {
		case <-o.ready:
		case <-heartbeat:
			o.ForceSend()
		case <-ctx.Done():
			return ctx.Err()
		}
		if o.batching.Yield {
			runtime.Gosched()
		}
		for batch, due := o.take(); due; batch, due = o.take() {
			if err := send(batch); err != nil {
				return err
			}
		}
	}
}

// take removes the oldest items that fit into a batch, and reports whether it has to be sent.
func (o *Outbox[T]) take() (batch []T, due bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	n, total := 0, 0
	for ; n < len(o.items); n++ {
		size := o.batching.Size(o.items[n])
		if n > 0 && total+size > o.batching.Limit {
			break
		}
		total += size
	}
	batch, due = slices.Clone(o.items[:n]), n > 0 || o.forced
	clear(o.items[:n])
	if n == len(o.items) {
		o.items = o.items[:0] // keeps the capacity
	} else {
		o.items = o.items[n:]
	}
	o.size -= total
	o.forced = false
	wake.Up(o.taken)
	return batch, due
}

// Receive applies the messages of a stream whose sender has heartbeats. It calls fail, which must end
// the stream, when recv or apply fails or the sender is silent. Time in apply is not silence.
func Receive[M any](recv func() (M, error), apply func(M) error, fail context.CancelCauseFunc) {
	silence := time.AfterFunc(SilenceTimeout, func() { fail(errSilent) })
	for {
		message, err := recv()
		silence.Stop()
		if err == nil {
			err = apply(message)
		}
		if err != nil {
			fail(err)
			return
		}
		silence.Reset(SilenceTimeout)
	}
}
