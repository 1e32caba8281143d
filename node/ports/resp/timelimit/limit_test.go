package timelimit

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestWaitsCountOnlyTowardTheTotal(t *testing.T) {
	for _, tc := range []struct{ run, wait, want time.Duration }{
		{run: 2 * time.Second, want: Running},
		{run: 2 * time.Second, wait: 10 * time.Second, want: Running + 20*time.Second},
		{run: time.Millisecond, wait: 7 * time.Second, want: Total},
	} {
		synctest.Test(t, func(t *testing.T) {
			transaction, stop := Start(t.Context())
			defer stop()
			sleep := func(d time.Duration) {
				select {
				case <-time.After(d):
				case <-transaction.Done():
				}
			}
			began := time.Now()
			for transaction.Err() == nil {
				script, stop := Start(transaction)
				sleep(tc.run)
				Wait(script, func() { sleep(tc.wait) })
				stop()
			}
			if took, cause := time.Since(began), context.Cause(transaction); took != tc.want || !errors.Is(cause, ErrExceeded) {
				t.Errorf("runs of %v and waits of %v ended after %v with %v, want %v", tc.run, tc.wait, took, cause, tc.want)
			}
		})
	}
}
