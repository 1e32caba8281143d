package userlimit

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
)

// Refusal is the error of a user at a limit. Its kind is Overloaded, which clients of every release
// understand as "not applied, retry later".
type Refusal struct {
	// Requests is how many requests of a batch are refused.
	Requests int
	// Delay is how long the client should be kept waiting for this error. It is 0 unless the user is
	// refused often.
	Delay time.Duration

	err      *kverr.Error
	registry *Registry
}

func (r *Refusal) Error() string { return r.err.Message }

// Unwrap returns the error with the kind and the retry time.
func (r *Refusal) Unwrap() error { return r.err }

// Wait lets the delay pass, and returns the refusal.
func (r *Refusal) Wait(ctx context.Context) error {
	r.registry.pause(ctx, r.Delay)
	return r
}

// refuse counts n refusals, and returns their error.
func (u *User) refuse(l *limits, which limit, n int, retry, delay time.Duration) *Refusal {
	u.refused[which].Add(uint64(n))
	kind, retry := kinds[which], (max(retry, 1) + time.Millisecond - 1).Truncate(time.Millisecond)
	err := kverr.New(kverr.Overloaded, "user %s has reached its limit of %s on node %s (--max-%s); this attempt was not applied; retry in %v",
		u.name, quantity(kind.of(l.UserLimits), kind.unit), u.registry.opts.Node, kind.name, retry)
	err.RetryAfter = retry
	return &Refusal{Delay: max(delay, 0), err: err, registry: u.registry}
}

// pause takes at most half of the caller's time. A caller that timed out would not learn that its write
// was not applied.
func (r *Registry) pause(ctx context.Context, d time.Duration) {
	if deadline, ok := ctx.Deadline(); ok {
		d = min(d, time.Until(deadline)/2)
	}
	r.sleep(ctx, d)
}

func (r *Registry) sleep(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	case <-r.draining:
	}
}
