package timelimit

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

const (
	// Running is the limit without the waits for reads and for other scripts.
	Running = 5 * time.Second
	// Total is the limit with them.
	Total = time.Minute
)

// ErrExceeded is the cause of a context that has reached either limit.
var ErrExceeded = fmt.Errorf("exceeded the time limit of %v, or of %.0fs with the waits for reads", Running, Total.Seconds())

// ErrQueued takes the place of ErrExceeded if the time ran out during Queue, so that a retry may succeed.
var ErrQueued = errors.New("waited too long behind other scripts on this node")

type limitKey struct{}

type limit struct {
	outer          *limit // of the transaction that runs the script
	timer          *time.Timer
	running, total time.Time // the deadlines
	queued         atomic.Bool
}

// Start returns a context that ends at the limits. The caller must call stop.
func Start(parent context.Context) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	now := time.Now()
	l := &limit{outer: limitOf(parent), running: now.Add(Running), total: now.Add(Total)}
	l.timer = time.AfterFunc(Running, func() {
		if l.queued.Load() {
			cancel(ErrQueued)
		} else {
			cancel(ErrExceeded)
		}
	})
	return context.WithValue(ctx, limitKey{}, l), func() {
		l.timer.Stop()
		cancel(nil)
	}
}

func limitOf(ctx context.Context) *limit {
	l, _ := ctx.Value(limitKey{}).(*limit)
	return l
}

// Wait calls a function whose time counts only toward Total, for all limits of the context. Calls for one
// context must not overlap.
func Wait(ctx context.Context, blocking func()) { limitOf(ctx).wait(blocking) }

// Queue is Wait for a function that waits for other scripts.
func Queue(ctx context.Context, blocking func()) {
	l := limitOf(ctx)
	l.setQueued(true)
	defer l.setQueued(false)
	l.wait(blocking)
}

func (l *limit) setQueued(queued bool) {
	for ; l != nil; l = l.outer {
		l.queued.Store(queued)
	}
}

func (l *limit) wait(blocking func()) {
	if l == nil {
		blocking()
		return
	}
	began := time.Now()
	if began.Before(l.running) { // otherwise the timer is about to fire, and frequent waits must not put that off
		l.timer.Reset(l.total.Sub(began))
	}
	l.outer.wait(blocking)
	l.running = l.running.Add(time.Since(began))
	l.timer.Reset(min(time.Until(l.running), time.Until(l.total)))
}
