package rangedelete

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestRun(t *testing.T) {
	overload, other := errors.New("overloaded"), errors.New("other")
	for _, tc := range []struct {
		capacity       int32 // of concurrent calls
		refusal        error
		done, failures int
		seconds        time.Duration
	}{{3, other, 9, 0, 3}, {1, overload, 9, 0, 10}, {1, other, 0, 2, 1}, {0, overload, 0, 1, 0}} {
		synctest.Test(t, func(t *testing.T) {
			var active, done atomic.Int32
			began := time.Now()
			errs := runParts(make([]int, 9), 3, func(_ int, stopped func() bool) error {
				defer active.Add(-1)
				if active.Add(1) > tc.capacity {
					time.Sleep(time.Millisecond)
					return tc.refusal
				}
				time.Sleep(time.Second)
				if !stopped() {
					done.Add(1)
				}
				return nil
			}, func(err error) bool { return err == overload })
			if took := time.Since(began); int(done.Load()) != tc.done || len(errs) != tc.failures || took/time.Second != tc.seconds {
				t.Errorf("%+v: %d parts in %v: %v", tc, done.Load(), took, errs)
			}
		})
	}
}
