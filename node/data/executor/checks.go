package executor

import (
	"context"
	"sync"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/kvserver"
)

// This file checks and holds ranges that the caller has just read, so it authorizes nothing again.

// MaxHold is the longest life of a hold.
const MaxHold = kvserver.MaxHold

var checkBackoff = backoff.Policy{First: 10 * time.Millisecond, Longest: 200 * time.Millisecond}

// Unchanged reports whether all ranges are known to be as they were at their versions.
func (e *Executor) Unchanged(ctx context.Context, ranges []*kvv1.KeyRange) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	for failures := 1; ; failures++ {
		unchanged, err := e.opts.Local.Unchanged(ctx, ranges)
		if err == nil || kverr.KindOf(err) == kverr.Invalid || clock.Sleep(ctx, checkBackoff.Pause(failures)) != nil {
			return unchanged, err
		}
	}
}

// Hold waits for up to Timeout until the writers of some ranges wait, and charges that to the caller. A hold
// only helps a check to pass, so it reports no error. The caller must call release.
func (e *Executor) Hold(ctx context.Context, req *kvv1.HoldRequest) (release func()) {
	req.OnBehalfOf = access.From(ctx).Name()
	ctx, cancel := context.WithCancel(ctx)
	answered := make(chan struct{})
	answer := sync.OnceFunc(func() { close(answered) })
	var running sync.WaitGroup
	running.Go(func() {
		defer answer()
		_ = e.opts.Local.HoldRanges(ctx, req, func() error {
			answer()
			return nil
		})
	})
	select {
	case <-answered:
	case <-time.After(Timeout):
		cancel()
	}
	return func() {
		cancel()
		running.Wait()
	}
}
