package bulk

import (
	"context"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/wake"
)

const (
	// burst is how far the work may exceed its share before it pauses.
	burst = 20 * time.Millisecond
	// recheck is how often a pause checks whether the clients have left.
	recheck = 250 * time.Millisecond
	// slowWrite is the latency beyond which a write waits for something other than its own work.
	slowWrite = time.Second
	// minWindow is how many keys may always be in flight.
	minWindow = 256
	// yieldDivisor shrinks the window while the work yields, because clients queue behind it.
	yieldDivisor = 8
)

// Pacer admits the concurrent writes of one bulk operation. It pauses all of them together, so that they
// are in flight only for their share of the time. It also limits the keys in flight to a window, which grows
// while writes are quick. Under a user's rate limit, a fixed window would make them time out.
type Pacer struct {
	share     func() float64
	burst     time.Duration
	maxWindow int
	turn      chan struct{} // held by the one caller that waits for room
	finished  chan struct{} // wakes that caller

	mu                sync.Mutex
	window, inFlight  int           // in keys
	excess            time.Duration // how long the writes have worked beyond their share
	pausing           bool
	updated, admitted time.Time
}

// NewPacer returns a pacer for up to maxKeys in flight. If share is nil, the work does not yield.
func NewPacer(maxKeys int, share func() float64) *Pacer {
	if share == nil {
		share = func() float64 { return 1 }
	}
	return &Pacer{
		share: share, burst: burst, maxWindow: maxKeys, window: minWindow, updated: time.Now(),
		turn: make(chan struct{}, 1), finished: make(chan struct{}, 1),
	}
}

// Window returns how many keys may be in flight now.
func (p *Pacer) Window() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.window
}

// Admit waits until a write of some keys may start. The caller calls done when the write has ended.
func (p *Pacer) Admit(ctx context.Context, keys int) (done func(), err error) {
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		began, pause := p.tryAdmit(keys)
		switch {
		case !began.IsZero():
			return func() { p.finish(keys, began) }, nil
		case pause > 0:
			_ = clock.Sleep(ctx, pause) // the loop checks the context
		default:
			select {
			case <-p.finished:
			case <-ctx.Done():
			}
		}
	}
	return nil, ctx.Err()
}

// Rest is for work that runs on one goroutine. It pauses for the part that has just ended, or until ctx ends.
func (p *Pacer) Rest(ctx context.Context, worked time.Duration) {
	p.mu.Lock()
	p.excess += min(worked, slowWrite)
	p.mu.Unlock()
	if done, err := p.Admit(ctx, 0); err == nil {
		done()
	}
}

// tryAdmit returns the time of the admission, or how long to pause, or neither if the window is full.
func (p *Pacer) tryAdmit(keys int) (began time.Time, pause time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	share := p.updateLocked()
	if p.pausing {
		return began, min(recheck, time.Duration(float64(p.excess)/share)+time.Millisecond)
	}
	if p.inFlight > 0 && p.inFlight+keys > p.window {
		return began, 0
	}
	p.inFlight += keys
	p.admitted = p.updated
	return p.admitted, 0
}

func (p *Pacer) finish(keys int, began time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	limit := p.maxWindow
	if p.updateLocked() < 1 {
		limit /= yieldDivisor
	}
	p.inFlight -= keys
	step := (keys + 1) / 2
	if p.updated.Sub(began) > slowWrite {
		step = -step
	}
	p.window = max(minWindow, min(p.window+step, limit))
	wake.Up(p.finished)
}

// updateLocked accounts for the time since its last call, and returns the current share.
func (p *Pacer) updateLocked() (share float64) {
	now, share := time.Now(), p.share()
	elapsed := now.Sub(p.updated)
	if p.inFlight > 0 { // a shard without a leader must not pause the others indefinitely
		p.excess += max(0, min(elapsed, p.admitted.Add(slowWrite).Sub(p.updated)))
	}
	p.excess = max(0, p.excess-time.Duration(share*float64(elapsed)))
	p.pausing = share < 1 && (p.excess > p.burst || p.pausing && p.excess > 0)
	p.updated = now
	return share
}
