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
	paused   bool
	limit    int
	inFlight int
	waiting  list.List // of chan struct{}, which is closed on admission
}

// NewWindow returns a window that aims for transactions of at most target.
func NewWindow(target time.Duration) *Window { return &Window{target: target, limit: minWindow} }

// Enter waits for a place. A place expires after twice the target, so that a silent shard cannot keep them all.
func (w *Window) Enter(ctx context.Context) (leave func(succeeded bool), _ error) {
	if !w.await(ctx) {
		return nil, ctx.Err()
	}
	began := time.Now()
	expiry := time.AfterFunc(2*w.target, func() { w.release(false) })
	return func(succeeded bool) {
		if expiry.Stop() {
			w.release(succeeded && time.Since(began) <= w.target)
		}
	}, nil
}

// Pause admits nothing until Resume is called, and reports whether any transaction is still in flight.
func (w *Window) Pause() (busy bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.paused = true
	return w.inFlight > 0
}

// Resume ends a pause.
func (w *Window) Resume() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.paused = false
	w.admitLocked()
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
	} else if w.waiting.Len() > 0 && !w.paused {
		w.limit++
	}
	w.inFlight--
	w.admitLocked()
}

func (w *Window) admitLocked() {
	for !w.paused && w.inFlight < w.limit && w.waiting.Len() > 0 {
		close(w.waiting.Remove(w.waiting.Front()).(chan struct{}))
		w.inFlight++
	}
}
