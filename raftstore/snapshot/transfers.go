package snapshot

import (
	"context"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/wake"
)

// This file orders the snapshots that share a Limiter (SN11).

const (
	// maxYield is how long a piece waits for other transfers. A receiver gives up after ten seconds.
	maxYield = 2 * time.Second
	// repairCheck is how soon an ordinary transfer notices that the repairs have ended.
	repairCheck = 50 * time.Millisecond
)

// transfer is a snapshot that is being streamed. Without a limiter it never waits.
type transfer struct {
	limiter *Limiter
	route   Route

	// These are guarded by Limiter.mu.
	repair bool
	left   int64 // bytes, by an estimate that may be too low
}

// begin adds a transfer, which is no repair until SetRepair says so. The caller ends it.
func (l *Limiter) begin(route Route, left int64) *transfer {
	t := &transfer{limiter: l, route: route, left: left}
	if l == nil {
		return t
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.transfers = append(l.mu.transfers, t)
	wake.Up(l.began)
	return t
}

func (t *transfer) end() {
	l := t.limiter
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.transfers = slices.DeleteFunc(l.mu.transfers, func(other *transfer) bool { return other == t })
	l.endSpeedupLocked()
}

// endSpeedupLocked keeps ordinary transfers from inheriting the rate of a repair.
func (l *Limiter) endSpeedupLocked() {
	if l.firstRepairLocked() == nil {
		l.setSpeedupLocked(1)
	}
}

// Began receives a value after a transfer has begun. It is for one goroutine.
func (l *Limiter) Began() <-chan struct{} { return l.began }

// Transfers returns the routes of the snapshots that are being streamed, and those of the repairs
// among them.
func (l *Limiter) Transfers() (all, repairs []Route) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range l.mu.transfers {
		all = append(all, t.route)
		if t.repair {
			repairs = append(repairs, t.route)
		}
	}
	return all, repairs
}

// SetRepair says whether the current transfers of a shard restore a copy that it lacks.
func (l *Limiter) SetRepair(group uint64, repair bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range l.mu.transfers {
		if t.route.Group == group {
			t.repair = repair
		}
	}
	l.endSpeedupLocked()
}

// firstRepairLocked returns the repair that is closest to its end, or nil. If repairs shared the rate
// equally, none would restore its copy before all have, and their sender would then be idle.
func (l *Limiter) firstRepairLocked() (first *transfer) {
	for _, t := range l.mu.transfers {
		if t.repair && (first == nil || t.left < first.left) {
			first = t
		}
	}
	return first
}

// rank reports whether the transfer is a repair, and whether another one goes first.
func (t *transfer) rank() (repair, yields bool) {
	t.limiter.mu.Lock()
	defer t.limiter.mu.Unlock()
	first := t.limiter.firstRepairLocked()
	return t.repair, first != nil && first != t
}

// wait lets a piece of n bytes pass.
func (t *transfer) wait(ctx context.Context, n int) error {
	l := t.limiter
	if l == nil {
		return ctx.Err()
	}
	l.lastPiece.Store(new(time.Now()))
	l.mu.Lock()
	t.left -= int64(n)
	l.mu.Unlock()
	for until := time.Now().Add(maxYield); time.Now().Before(until); {
		now := l.current()
		repair, yields := t.rank()
		if now == nil || !yields {
			break
		}
		pause := repairCheck
		if repair { // it gets what the first one does not use
			delay := now.tokens.Delay(float64(min(n, now.piece)), l.elapsed())
			if delay == 0 {
				break
			}
			pause = max(time.Millisecond, delay)
		}
		if err := clock.Sleep(ctx, min(pause, time.Until(until))); err != nil {
			return err
		}
	}
	return l.take(ctx, n)
}

// step has the transfer rest for the clients of a small machine, unless the operator has asked for more
// than the default rate.
func (t *transfer) step(job *bulk.Job) {
	if now := t.limiter.current(); now != nil && now.bytesPerSecond <= DefaultRate {
		job.Step(now.speedup)
	}
}
