package sim

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
)

// The bounds of the progress guarantee (P11), as docs/concepts/consistency.md states them.
const (
	failoverBound   = 10 * time.Second // from the last failure until the other bounds apply
	brokenLinkBound = 30 * time.Second // the same if a node has lost only some of its links
	requestBound    = client.DefaultTimeout
	expiryBound     = 10 * time.Second // beyond the TTL
	repairBound     = time.Minute
	reclaimBound    = 3 * time.Minute
)

// progressPoll is how often a condition is checked, and a refused request repeated.
const progressPoll = 200 * time.Millisecond

// Waits has the longest time that each kind of demand took.
type Waits map[string]time.Duration

func (w Waits) add(more Waits) {
	for what, took := range more {
		w[what] = max(w[what], took)
	}
}

// progressChecker checks that each demand is met within its bound. It checks every request on its own, so
// the throughput of other clients cannot hide one that starves. The first violation cancels ctx, and
// with it all other demands.
type progressChecker struct {
	ctx  context.Context
	fail context.CancelCauseFunc

	mu    sync.Mutex
	waits Waits
}

func newProgressChecker() *progressChecker {
	ctx, fail := context.WithCancelCause(context.Background())
	return &progressChecker{ctx: ctx, fail: fail, waits: make(Waits)}
}

// violation returns the first one, or nil.
func (p *progressChecker) violation() error { return context.Cause(p.ctx) }

// demand makes one call, which must succeed within the bound, and reports whether it did.
func (p *progressChecker) demand(what string, bound time.Duration, call func(context.Context) error) bool {
	ctx, cancel := context.WithTimeout(p.ctx, bound)
	defer cancel()
	began := time.Now()
	err := call(ctx)
	if err == nil {
		err = ctx.Err()
	}
	p.note(what, time.Since(began), err)
	return err == nil
}

// await demands that check returns nil within the bound.
func (p *progressChecker) await(what string, bound time.Duration, check func(context.Context) error) bool {
	return p.demand(what, bound, func(ctx context.Context) error {
		var previous error // it says more than a check that the bound has interrupted
		for {
			err := check(ctx)
			if err == nil {
				return nil
			}
			if clock.Sleep(ctx, progressPoll) != nil {
				return cmp.Or(previous, err)
			}
			previous = err
		}
	})
}

// repeat is a client that demands one request after another until running ends.
func (p *progressChecker) repeat(running context.Context, what string, pause time.Duration, call func(context.Context) error) {
	for p.demand(what, requestBound, call) {
		if clock.Sleep(running, pause) != nil {
			return
		}
	}
}

// note records the outcome of a demand.
func (p *progressChecker) note(what string, took time.Duration, err error) {
	took = took.Round(time.Millisecond)
	if err != nil {
		p.fail(fmt.Errorf("no progress of %s after %v, at %s: %w", what, took, time.Now().Format(time.StampMilli), err))
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waits[what] = max(p.waits[what], took)
}

// rest lets time pass, and reports whether there is still no violation.
func (p *progressChecker) rest(d time.Duration) bool { return clock.Sleep(p.ctx, d) == nil }

// start runs n clients. The returned function ends running, and waits for their last requests.
func (p *progressChecker) start(n int, client func(running context.Context, i int)) (stop func()) {
	running, cancel := context.WithCancel(p.ctx)
	var clients sync.WaitGroup
	for i := range n {
		clients.Go(func() { client(running, i) })
	}
	return func() {
		cancel()
		clients.Wait()
	}
}
