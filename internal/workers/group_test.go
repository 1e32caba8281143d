package workers

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestTasksNeverWaitAndReuseABoundedSetOfGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Group
		var done atomic.Int32
		task := func() {
			time.Sleep(time.Second)
			done.Add(1)
		}
		want := func(when string, tasks int32, idle int) {
			t.Helper()
			if done.Load() != tasks || len(g.idle) != idle {
				t.Errorf("%s: %d tasks are done and %d goroutines idle, want %d and %d", when, done.Load(), len(g.idle), tasks, idle)
			}
		}
		for range 2 * maxIdle {
			g.Go(task)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		want("after a burst", 2*maxIdle, maxIdle)
		g.Go(task)
		want("during another task", 2*maxIdle, maxIdle-1)
		g.Close()
		want("after Close", 2*maxIdle+1, 0)
		g.Close()
	})
}
