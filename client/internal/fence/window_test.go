package fence

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestHN5_TheWindowFollowsTheLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const callers = 200
		w := NewWindow(time.Second)
		ctx, cancel := context.WithCancel(t.Context())
		var latency, inFlight atomic.Int64
		latency.Store(int64(700 * time.Millisecond))
		var running sync.WaitGroup
		for range callers {
			running.Go(func() {
				for ctx.Err() == nil {
					leave, err := w.Enter(ctx)
					if err != nil {
						return
					}
					inFlight.Add(1)
					time.Sleep(time.Duration(latency.Load()))
					inFlight.Add(-1)
					leave(true)
				}
			})
		}
		for _, step := range []struct {
			latency time.Duration
			want    int64
		}{{700 * time.Millisecond, callers}, {1500 * time.Millisecond, minWindow}, {time.Hour, callers}} {
			latency.Store(int64(step.latency))
			time.Sleep(20 * time.Second)
			if synctest.Wait(); inFlight.Load() != step.want {
				t.Errorf("at a latency of %v, %d are in flight instead of %d", step.latency, inFlight.Load(), step.want)
			}
		}
		cancel()
		running.Wait()
	})
}

func TestACanceledWaitTakesNoPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWindow(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		var leaves []func(bool)
		for range 2 * minWindow {
			if leave, err := w.Enter(ctx); err == nil {
				leaves = append(leaves, leave)
			}
		}
		for _, leave := range leaves {
			leave(true)
		}
		if w.inFlight != 0 || w.waiting.Len() != 0 {
			t.Errorf("%d in flight and %d waiting", w.inFlight, w.waiting.Len())
		}
	})
}
