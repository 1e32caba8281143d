package etcdimport

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/internal/backoff"
)

// attempts is how many timeouts a request may take in all.
const attempts = 3

var retryBackoff = backoff.Policy{First: 50 * time.Millisecond, Longest: time.Second}

// retry repeats a request while its error is transient. Each attempt has the timeout.
func retry(ctx context.Context, timeout time.Duration, transient func(error) bool, attempt func(context.Context) error) error {
	began := time.Now()
	for failures := 1; ; failures++ {
		limited, cancel := context.WithTimeout(ctx, timeout)
		err := attempt(limited)
		again := err != nil && (limited.Err() != nil || transient(err))
		cancel()
		if !again || time.Since(began) >= attempts*timeout || sleep(ctx, retryBackoff.Pause(failures)) != nil {
			return err
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}
