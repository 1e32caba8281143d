package fault

import (
	"context"
	"errors"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

// The cycle of a slow node. Each stop is shorter than an election timeout.
const (
	stutterStopped = 160 * time.Millisecond
	stutterRunning = 40 * time.Millisecond
)

// Stutter stops a process for 160 ms of every 200, until ctx ends, a call fails or end is called.
// Every pause is followed by a resume. The caller must call end, which waits for the last resume.
func Stutter(ctx context.Context, pause, resume func() error) (end func() error) {
	ctx, cancel := context.WithCancel(ctx)
	hold := func(change func() error, d time.Duration) error {
		began := time.Now()
		if err := change(); err != nil {
			return err
		}
		_ = clock.Sleep(ctx, d-time.Since(began)) // The loop checks ctx.
		return nil
	}
	result := make(chan error, 1)
	go func() {
		var err error
		for err == nil && ctx.Err() == nil {
			err = errors.Join(hold(pause, stutterStopped), hold(resume, stutterRunning))
		}
		result <- err
	}()
	return func() error {
		cancel()
		return <-result
	}
}
