package snapshot

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/ringfort/ringfort/internal/clock"
)

// Limiter bounds the bytes per second of all transfers that share it, and decides which of them goes
// first. A nil Limiter has no limit.
type Limiter struct {
	limit     atomic.Pointer[limit] // nil while there is none
	suspended atomic.Bool
	lastPiece atomic.Pointer[time.Time] // of a snapshot
	began     chan struct{}             // see Began

	mu struct {
		sync.Mutex
		transfers []*transfer
		elastic   bool
	}
}

// limit is one setting of the rate.
type limit struct {
	bytesPerSecond int64
	piece          int
	tokens         *rate.Limiter // at that rate times the speedup
}

func (l *limit) speedup() float64 { return float64(l.tokens.Limit()) / float64(l.bytesPerSecond) }

// NewLimiter returns a limiter with a rate as for SetRate.
func NewLimiter(bytesPerSecond int64) *Limiter {
	l := &Limiter{began: make(chan struct{}, 1)}
	l.SetRate(bytesPerSecond)
	return l
}

// SetRate changes the rate, also for transfers in progress. Zero or less means no limit.
func (l *Limiter) SetRate(bytesPerSecond int64) {
	if bytesPerSecond <= 0 {
		l.limit.Store(nil)
		return
	}
	// Slow transfers go in smaller pieces, so that some arrive several times a second.
	piece := int(min(max(bytesPerSecond/8, 1<<10), maxPiece))
	l.limit.Store(&limit{bytesPerSecond, piece, rate.NewLimiter(rate.Limit(bytesPerSecond), piece)})
}

// SetSuspended lifts the limit or restores it, also for transfers in progress.
func (l *Limiter) SetSuspended(suspended bool) { l.suspended.Store(suspended) }

// SetElastic says whether repairs may exceed the rate.
func (l *Limiter) SetElastic(elastic bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.elastic = elastic
	l.setSpeedupLocked(1)
}

// Elastic reports whether there is a rate, and repairs may exceed it.
func (l *Limiter) Elastic() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.elastic && l.current() != nil
}

// SetSpeedup multiplies the rate until the last repair ends. It has no effect unless the rate is
// elastic, and never lowers it (SN10).
func (l *Limiter) SetSpeedup(times float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.mu.elastic || l.firstRepairLocked() == nil {
		times = 1
	}
	l.setSpeedupLocked(max(times, 1))
}

func (l *Limiter) setSpeedupLocked(times float64) {
	if now := l.limit.Load(); now != nil {
		now.tokens.SetLimit(rate.Limit(times * float64(now.bytesPerSecond)))
		now.tokens.SetBurst(int(times * float64(now.piece))) // a piece then takes less time than a timer can measure
	}
}

// Rate returns the bytes per second that may be sent now, or 0 if there is no limit.
func (l *Limiter) Rate() float64 {
	if now := l.current(); now != nil {
		return float64(now.tokens.Limit())
	}
	return 0
}

func (l *Limiter) current() *limit {
	if l == nil || l.suspended.Load() {
		return nil
	}
	return l.limit.Load()
}

// pieceBytes is how much a transfer should send at a time.
func (l *Limiter) pieceBytes() int {
	if now := l.current(); now != nil {
		return now.piece
	}
	return maxPiece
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
		if now := l.current(); now != nil {
			piece = max(1, min(piece, int(spareShare*float64(now.bytesPerSecond)*yieldFor.Seconds())))
			n = min(n, piece)
		}
		if err := clock.Sleep(ctx, yieldFor*time.Duration(n)/time.Duration(piece)); err != nil {
			return 0, err
		}
	}
	return n, l.take(ctx, n)
}

// take lets a piece of n bytes pass. One that was cut for a higher rate counts as a piece of the
// current size, because a long pause would make the receiver give up.
func (l *Limiter) take(ctx context.Context, n int) error {
	if now := l.current(); now != nil {
		return now.tokens.WaitN(ctx, min(n, now.piece))
	}
	return ctx.Err()
}
