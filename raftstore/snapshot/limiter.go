package snapshot

import (
	"context"
	"sync/atomic"

	"golang.org/x/time/rate"
)

// Limiter bounds the bytes per second of all transfers that share it. A nil Limiter has no limit.
type Limiter struct {
	tokens    atomic.Pointer[rate.Limiter] // nil while there is no limit
	suspended atomic.Bool
}

// NewLimiter returns a limiter with a rate as for SetRate.
func NewLimiter(bytesPerSecond int64) *Limiter {
	l := new(Limiter)
	l.SetRate(bytesPerSecond)
	return l
}

// SetRate changes the rate, also for transfers in progress. Zero or less means no limit.
func (l *Limiter) SetRate(bytesPerSecond int64) {
	if bytesPerSecond <= 0 {
		l.tokens.Store(nil)
		return
	}
	// Slow transfers go in smaller pieces, so that some arrive several times a second.
	piece := int(min(max(bytesPerSecond/8, 1<<10), maxPiece))
	l.tokens.Store(rate.NewLimiter(rate.Limit(bytesPerSecond), piece))
}

// SetSuspended lifts the limit or restores it, also for transfers in progress.
func (l *Limiter) SetSuspended(suspended bool) { l.suspended.Store(suspended) }

func (l *Limiter) bucket() *rate.Limiter {
	if l == nil || l.suspended.Load() {
		return nil
	}
	return l.tokens.Load()
}

// urgent reports whether the operator has asked for more than the default rate.
func (l *Limiter) urgent() bool {
	tokens := l.bucket()
	return tokens == nil || tokens.Limit() > DefaultRate
}

// pieceBytes is how much a transfer should send at a time.
func (l *Limiter) pieceBytes() int {
	if tokens := l.bucket(); tokens != nil {
		return tokens.Burst()
	}
	return maxPiece
}

// wait lets a piece of n bytes pass. One that was cut for a higher rate counts as a piece of the
// current size, because a long pause would make the receiver give up.
func (l *Limiter) wait(ctx context.Context, n int) error {
	if tokens := l.bucket(); tokens != nil {
		return tokens.WaitN(ctx, min(n, tokens.Burst()))
	}
	return ctx.Err()
}
