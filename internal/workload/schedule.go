package workload

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

// Schedule is an open loop: operation i is due at start + i/rate, however long
// earlier operations take. Callers share it and measure latency from the due
// time, so a stall counts against every operation that it delays. A timer that
// fires late counts too, which can add about a millisecond in an idle process.
type Schedule struct {
	start, end    time.Time
	rate          float64
	claimed, sent atomic.Int64
}

// NewSchedule plans rate operations per second for the duration after start.
// The rate must be positive.
func NewSchedule(start time.Time, duration time.Duration, rate float64) *Schedule {
	return &Schedule{start: start, end: start.Add(duration), rate: rate}
}

// Wait claims the next operation, waits until it is due and returns its due
// time. The caller must then send it. Wait returns false if no operation is
// left, the schedule has ended or ctx has ended.
func (s *Schedule) Wait(ctx context.Context) (due time.Time, ok bool) {
	now, i := time.Now(), s.claimed.Add(1)-1
	if !now.Before(s.end) || i >= s.dueBefore(s.end) || ctx.Err() != nil {
		return time.Time{}, false
	}
	due = s.start.Add(time.Duration(float64(i) * float64(time.Second) / s.rate))
	if due.After(now) && clock.Sleep(ctx, due.Sub(now)) != nil {
		return time.Time{}, false
	}
	s.sent.Add(1)
	return due, true
}

// Unsent counts the operations that were due before now and that no caller was
// free to send. They have no latency, so a report must show them beside its
// percentiles.
func (s *Schedule) Unsent(now time.Time) uint64 {
	return uint64(max(min(s.dueBefore(now), s.dueBefore(s.end))-s.sent.Load(), 0))
}

func (s *Schedule) dueBefore(t time.Time) int64 {
	return int64(math.Ceil(float64(t.Sub(s.start)) * s.rate / float64(time.Second)))
}
