package snapshot

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/ringfort/ringfort/internal/clock"
)

// Limiter bounds the bytes per second of all transfers that share it. A nil Limiter has no limit.
type Limiter struct {
	tokens    atomic.Pointer[rate.Limiter] // nil while there is no limit
	suspended atomic.Bool
	lastPiece atomic.Pointer[time.Time] // of a snapshot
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
	if l != nil {
		l.lastPiece.Store(new(time.Now()))
	}
	return l.take(ctx, n)
}

const (
	// yieldFor is the pause before a full piece of another transfer while a snapshot is being sent.
	yieldFor = 250 * time.Millisecond
	// spareShare is the most that such a transfer gets of the rate, however low that is.
	spareShare = 1.0 / 64
)

// TakeSpare waits until a less urgent transfer may send a piece of at most n bytes, and returns its
// size. Such a transfer slows down beside a snapshot, which may be a repair.
func (l *Limiter) TakeSpare(ctx context.Context, n int) (int, error) {
	if l == nil {
		return min(n, maxPiece), ctx.Err()
	}
	piece := l.pieceBytes()
	n = min(n, piece)
	if last := l.lastPiece.Load(); last != nil && time.Since(*last) < yieldFor {
		if tokens := l.bucket(); tokens != nil {
			piece = max(1, min(piece, int(spareShare*float64(tokens.Limit())*yieldFor.Seconds())))
			n = min(n, piece)
		}
		if err := clock.Sleep(ctx, yieldFor*time.Duration(n)/time.Duration(piece)); err != nil {
			return 0, err
		}
	}
	return n, l.take(ctx, n)
}

func (l *Limiter) take(ctx context.Context, n int) error {
	if tokens := l.bucket(); tokens != nil {
		return tokens.WaitN(ctx, min(n, tokens.Burst()))
	}
	return ctx.Err()
}
