package fence

import (
	"container/list"
	"context"
	"sync"
	"time"
)

// minWindow is about what one log entry takes, so fewer would not finish sooner.
const minWindow = 64

// Window admits transactions in order. It widens while they finish within a target time, and narrows
// when they do not. It is safe for concurrent use.
type Window struct {
	target time.Duration

	mu       sync.Mutex
	limit    int
	inFlight int
	waiting  list.List // of chan struct{}, which is closed on admission
}

// NewWindow returns a window that aims for transactions of at most target.
func NewWindow(target time.Duration) *Window { return &Window{target: target, limit: minWindow} }

// Enter waits for a place, or until ctx ends. In both cases the caller must call leave. A place expires
// after twice the target, so that a shard without a quorum cannot take them all.
func (w *Window) Enter(ctx context.Context) (leave func()) {
	if !w.await(ctx) {
		return func() {}
	}
	began := time.Now()
	expiry := time.AfterFunc(2*w.target, func() { w.release(false) })
	return func() {
		if expiry.Stop() {
			w.release(time.Since(began) <= w.target)
		}
	}
}

func (w *Window) await(ctx context.Context) bool {
	admitted := make(chan struct{})
	w.mu.Lock()
	place := w.waiting.PushBack(admitted)
	w.admitLocked()
	w.mu.Unlock()
	select {
	case <-admitted:
		return true
	case <-ctx.Done():
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	select {
	case <-admitted:
		w.inFlight--
		w.admitLocked()
	default:
		w.waiting.Remove(place)
	}
	return false
}

func (w *Window) release(inTime bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !inTime {
		w.limit = max(w.limit-1, minWindow)
	} else if w.waiting.Len() > 0 {
		w.limit++
	}
	w.inFlight--
	w.admitLocked()
}

func (w *Window) admitLocked() {
	for w.inFlight < w.limit && w.waiting.Len() > 0 {
		close(w.waiting.Remove(w.waiting.Front()).(chan struct{}))
		w.inFlight++
	}
}
