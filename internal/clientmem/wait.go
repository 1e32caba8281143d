package clientmem

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Lag is how often a wait is checked, and how long it may last while the pool is overdrawn.
	Lag = 500 * time.Millisecond
	// ScarceWait is how long a client may keep the node waiting while more than half of the pool is in use.
	ScarceWait = 5 * time.Second
	// MaxWait applies however much is free. It exceeds the time that the ports allow for their largest
	// transfer at their lowest rate.
	MaxWait = 15 * time.Minute
)

// timeout is how long a client may keep the node waiting at the moment (CM3).
func (p *Pool) timeout() time.Duration {
	switch used := p.used.Load(); {
	case used > p.limit:
		return Lag
	case used > p.limit/2:
		return ScarceWait
	}
	return MaxWait
}

// Wait adds up the time for which the node waits for a client while it holds memory for it, and evicts
// the client when that becomes too long. A client gains nothing by sending or reading a little now and
// then, because only Reset starts the sum again. It is safe for concurrent use.
type Wait struct {
	// Backlog is how much can pile up behind the client in buffers that the node cannot measure, such as
	// a flow control window. It is charged from the first check of a wait to its end, and the client is
	// evicted if it does not fit. It must not be changed during a wait.
	Backlog int

	pool     *Pool
	accounts []*Account
	evict    func()

	begun atomic.Bool // since the last Reset; it spares small requests the lock

	mu      sync.Mutex
	timer   *time.Timer
	began   time.Time     // of the current wait; zero if there is none
	before  time.Duration // the sum of the earlier waits
	backlog int           // what is charged of Backlog
	evicted bool          // during the current wait
}

// NewWait returns the time limit for some accounts of the pool.
//
// The function evict must make their owner release them, and must neither block nor use the Wait. It is
// called only between Begin and End, and again at every check until it has had its effect. It may
// therefore use whatever the owner leaves alone during a wait.
func (p *Pool) NewWait(evict func(), accounts ...*Account) *Wait {
	return &Wait{pool: p, accounts: accounts, evict: evict}
}

// Interrupt returns an evict function that ends a blocked read or write by means of its deadline.
func Interrupt(setDeadline func(time.Time) error) (evict func()) {
	return func() { _ = setDeadline(time.Unix(1, 0)) } // it fails only on a closed connection
}

// Begin notes that the node now waits for the client. It does nothing during a wait, or if there is no
// memory at stake.
func (w *Wait) Begin() {
	if w.Backlog == 0 && !slices.ContainsFunc(w.accounts, (*Account).Charged) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.began.IsZero() {
		return
	}
	w.began = time.Now()
	w.begun.Store(true)
	// The checks go by the sum, so that many short waits do not escape them.
	if next := Lag - w.before%Lag; w.timer == nil {
		w.timer = time.AfterFunc(next, w.check)
	} else {
		w.timer.Reset(next)
	}
}

func (w *Wait) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.began.IsZero() {
		return
	}
	if w.backlog < w.Backlog && w.pool.Hold(w.Backlog, 0) {
		w.backlog = w.Backlog
	}
	if w.backlog < w.Backlog || w.before+time.Since(w.began) >= w.pool.timeout() {
		if !w.evicted {
			w.evicted = true
			w.pool.evictions.Add(1)
		}
		w.evict()
	}
	w.timer.Reset(Lag)
}

// End notes that the node no longer waits. After it, evict does not run until the next Begin.
func (w *Wait) End() {
	if !w.begun.Load() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.endLocked()
}

// Reset is End for a client that has caught up, whose earlier waits no longer count.
func (w *Wait) Reset() {
	if !w.begun.Load() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.endLocked()
	w.before = 0
	w.begun.Store(false)
}

func (w *Wait) endLocked() {
	if w.began.IsZero() {
		return
	}
	w.timer.Stop()
	w.before, w.began, w.evicted = w.before+time.Since(w.began), time.Time{}, false
	if w.backlog > 0 {
		w.pool.Adjust(-w.backlog)
		w.backlog = 0
	}
}
