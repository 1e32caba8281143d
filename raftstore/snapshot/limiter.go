package snapshot

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/tokenbucket"
)

// Limiter bounds the bytes per second of all transfers that share it, and decides which of them goes
// first. A nil Limiter has no limit.
type Limiter struct {
	limit     atomic.Pointer[limit] // nil while there is none
	suspended atomic.Bool
	lastPiece atomic.Pointer[time.Time] // of a snapshot
	began     chan struct{}             // see Began
	origin    time.Time                 // of the buckets' time

	mu struct {
		sync.Mutex
		transfers []*transfer
		elastic   bool
	}
}

// limit is one setting of the rate. It is replaced while Limiter.mu is held.
type limit struct {
	bytesPerSecond int64
	piece          int
	speedup        float64
	tokens         *tokenbucket.Bucket // at that rate times the speedup
}

// NewLimiter returns a limiter with a rate as for SetRate.
func NewLimiter(bytesPerSecond int64) *Limiter {
	l := &Limiter{began: make(chan struct{}, 1), origin: time.Now()}
	l.SetRate(bytesPerSecond)
	return l
}

// SetRate changes the rate, also for transfers in progress. Zero or less means no limit.
func (l *Limiter) SetRate(bytesPerSecond int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if bytesPerSecond <= 0 {
		l.limit.Store(nil)
		return
	}
	// Slow transfers go in smaller pieces, so that some arrive several times a second.
	piece := int(min(max(bytesPerSecond/8, 1<<10), maxPiece))
	tokens := tokenbucket.New(float64(bytesPerSecond), float64(piece), l.elapsed())
	l.limit.Store(&limit{bytesPerSecond, piece, 1, tokens})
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
	now := l.limit.Load()
	if now == nil || now.speedup == times {
		return
	}
	// The burst grows too, because a piece then takes less time than a timer can measure.
	tokens := now.tokens.WithRate(times*float64(now.bytesPerSecond), times*float64(now.piece), l.elapsed())
	l.limit.Store(&limit{now.bytesPerSecond, now.piece, times, tokens})
}

// Rate returns the bytes per second that may be sent now, or 0 if there is no limit.
func (l *Limiter) Rate() float64 {
	if now := l.current(); now != nil {
		return now.tokens.Rate()
	}
	return 0
}

func (l *Limiter) elapsed() time.Duration { return time.Since(l.origin) }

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
	now := l.current()
	if now == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	if debt := now.tokens.Take(float64(min(n, now.piece)), l.elapsed(), tokenbucket.AnyDebt); debt > 0 {
		return clock.Sleep(ctx, debt)
	}
	return nil
}
