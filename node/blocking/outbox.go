package blocking

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/wake"
)

// This file has what both ends of a link share.

const (
	heartbeatInterval = time.Second
	// linkTimeout is how long the other end may be silent, and so how long a paused node can delay a wait.
	linkTimeout = 3 * time.Second
	// maxBatch keeps a message with the longest keys within the limit of the transport.
	maxBatch = 128
)

// outbox sends items in order. It is bounded by time: a link that carries nothing ends after linkTimeout.
type outbox[T any] struct {
	work chan struct{} // capacity 1

	mu    sync.Mutex
	items []T
}

func newOutbox[T any]() *outbox[T] { return &outbox[T]{work: make(chan struct{}, 1)} }

func (o *outbox[T]) add(item T) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.items = append(o.items, item)
	wake.Up(o.work)
}

func (o *outbox[T]) take() (items []T) {
	o.mu.Lock()
	defer o.mu.Unlock()
	items, o.items = o.items, nil
	return items
}

// run sends batches and heartbeats until ctx ends or send reports a failure.
func (o *outbox[T]) run(ctx context.Context, send func([]T) bool) {
	heartbeat := time.NewTicker(heartbeatInterval)
	defer heartbeat.Stop()
	for sent := true; sent; {
		select {
		case <-o.work:
			for batch := range slices.Chunk(o.take(), maxBatch) {
				sent = sent && send(batch)
			}
		case <-heartbeat.C:
			sent = send(nil)
		case <-ctx.Done():
			return
		}
	}
}

// receive applies the messages of a stream. It calls end when either fails, or when the stream is silent.
func receive[M any](recv func() (M, error), apply func(M) bool, end func()) {
	defer end()
	silence := time.AfterFunc(linkTimeout, end)
	defer silence.Stop()
	for message, err := recv(); err == nil && apply(message); message, err = recv() {
		silence.Reset(linkTimeout)
	}
}
