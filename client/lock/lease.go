package lock

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/internal/fence"
	"github.com/ringfort/ringfort/internal/clienthooks"
)

// Lease is an acquired lock. It is renewed automatically until it is unlocked or lost. It
// is safe for concurrent use.
type Lease struct {
	client *client.Client
	key    string
	value  []byte // names this holder and no other, for ever
	ttl    time.Duration
	token  uint64
	fenced *fence.Window

	ctx   context.Context
	end   context.CancelCauseFunc
	until atomic.Int64  // reading of Boot up to which the lock is certain
	due   atomic.Int64  // reading of Boot at which it is to be renewed
	renew chan struct{} // it is due
	tasks sync.WaitGroup

	dequeued <-chan struct{} // unless nil, closed when the client has left the queue
	released chan struct{}   // unless nil, wakes the other calls of the client

	releasing sync.Mutex
	over      bool // nothing is left to release, and result says how that came
	result    error

	lastFailure atomic.Pointer[error] // why the last renewal failed
}

const (
	// renewals is how many fit into a TTL.
	renewals = 3
	// clockCheckEvery is how long a suspended machine, when it goes on, may take to see that its
	// locks are lost: timers stand still meanwhile, the clock does not.
	clockCheckEvery = 250 * time.Millisecond
	// renewPause is between a renewal that failed and the next one.
	renewPause = 100 * time.Millisecond
	// grace is what requests that end something get beyond their caller's context.
	grace = time.Second
)

// newLease makes the lock that the write of version token took. That write, or the last
// renewal, was sent after the clock had read sent.
func newLease(ctx context.Context, a *attempt, self Holder, token uint64, sent time.Duration) *Lease {
	l := &Lease{client: a.client, key: a.key, value: self.encode(), ttl: a.ttl, token: token, renew: make(chan struct{}, 1)}
	l.fenced = fence.NewWindow(a.ttl / renewals / 2)
	l.ctx, l.end = context.WithCancelCause(context.WithoutCancel(ctx))
	l.acknowledged(sent)
	return l
}

// startRenewing starts what renews the lock and ends it in time.
func (l *Lease) startRenewing() {
	l.tasks.Go(l.watchClock)
	l.tasks.Go(l.renewLoop)
}

func (l *Lease) now() time.Duration { return l.client.Clock().Boot() }

// acknowledged notes that the key's deadline is a TTL behind a request that was sent
// after the clock had read sent. Counted from the answer, the lock would be certain for
// as long after the deadline as the answer took.
func (l *Lease) acknowledged(sent time.Duration) {
	l.until.Store(int64(sent + l.ttl - safetyMargin(l.ttl)))
	l.due.Store(int64(sent + l.ttl/renewals))
}

// Context returns a context that is canceled when the lock can no longer be guaranteed. All
// work that needs the lock must stop by then. [context.Cause] returns an error that matches
// [ErrLost] or [ErrUnlocked]. The context inherits the values of the context that the lock
// was acquired with, but not its deadline or cancellation.
func (l *Lease) Context() context.Context { return l.ctx }

// Err returns nil while the lock is guaranteed, and otherwise the cause of the cancellation
// of [Lease.Context]. It reads the clock, so it immediately detects that the process or
// machine was paused for longer than the lease.
func (l *Lease) Err() error {
	if l.now() >= time.Duration(l.until.Load()) {
		l.end(lost(l.key, l.whyNotRenewed()))
	}
	return context.Cause(l.ctx)
}

// ValidUntil returns the reading of the Boot method of [client.Client.Clock] at which the lease
// ends unless it is renewed. Work that takes time to stop can use it to begin stopping early.
// It has no meaning once [Lease.Err] returns an error.
func (l *Lease) ValidUntil() time.Duration { return time.Duration(l.until.Load()) }

// StoredValue returns the value of the lock's key, which is unique to this lease. Another
// process can compare the key with it, as [Lease.Guard] does.
func (l *Lease) StoredValue() []byte { return bytes.Clone(l.value) }

// Token returns the fencing token, which is greater than that of every earlier holder and
// does not change during the lease. A resource protected by the lock should store the
// highest token that it has seen and reject requests with a lower one.
func (l *Lease) Token() uint64 { return l.token }

// Guard returns a comparison for [client.Txn.If] that holds only if this lease still has
// the lock when the transaction is applied. Unless the keys of the transaction share the
// hash tag of the lock's key, commit it with [client.CrossSlot]. For [client.Client.Update],
// pass it to [client.WithGuard].
//
// A renewal waits for the transactions over several shards that the lease guards. The client therefore
// starts none during a renewal. While they take longer than a sixth of the TTL, it sends only 64 at a time.
func (l *Lease) Guard() client.Compare {
	return clienthooks.Fenced(l.key, l.value, l.fenced).(client.Compare)
}

// Unlock cancels [Lease.Context] and releases the lock so that a waiter can acquire it. It
// never releases another holder's lock: if another holder has or had the lock, Unlock
// returns [ErrLost]. Any other error means that the key may remain until its TTL expires,
// and you can call Unlock again. The request gets a grace period of one second after ctx is
// done.
func (l *Lease) Unlock(ctx context.Context) error {
	l.releasing.Lock()
	defer l.releasing.Unlock()
	if l.over {
		return l.result
	}
	if l.dequeued != nil {
		defer func() { <-l.dequeued }()
	}
	l.end(ErrUnlocked)
	l.tasks.Wait()
	why := context.Cause(l.ctx)
	if !errors.Is(why, errGone) {
		ctx, cancel := withGrace(ctx)
		defer cancel()
		removed, err := remove(ctx, l.client, l.key, l.value)
		if err != nil {
			return failed(l.key, errors.Join(errPending, err))
		}
		if removed {
			why = nil
			if l.released != nil {
				close(l.released)
			}
		} else if errors.Is(why, ErrUnlocked) {
			why = lost(l.key, errGone)
		}
	}
	l.over, l.result = true, why
	return why
}

// remove deletes the key if its value is still this one.
func remove(ctx context.Context, c *client.Client, key string, value []byte) (removed bool, err error) {
	r, err := c.Txn().If(client.ValueIs(key, value)).Then(client.OpDelete(key)).Commit(ctx)
	return r.Succeeded, err
}

// watchClock ends the context when the lock is no longer certain, and tells renewLoop when it
// is to be renewed.
func (l *Lease) watchClock() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-timer.C:
		}
		if l.Err() != nil {
			return
		}
		now := l.now()
		next := min(clockCheckEvery, time.Duration(l.until.Load())-now)
		if due := time.Duration(l.due.Load()) - now; due > 0 {
			next = min(next, due)
		} else {
			select {
			case l.renew <- struct{}{}:
			default: // it is being renewed
			}
		}
		timer.Reset(next)
	}
}

// renewLoop renews the lock when it is told to.
func (l *Lease) renewLoop() {
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-l.renew:
		}
		if l.now() < time.Duration(l.due.Load()) {
			continue // told while the last renewal was under way
		}
		switch err := l.renewOnce(l.ctx); {
		case errors.Is(err, ErrLost):
			l.end(err)
		case errors.Is(err, client.ErrClosed):
			l.end(lost(l.key, err))
		case err != nil:
			l.lastFailure.Store(&err)
			l.due.Store(int64(l.now() + renewPause))
		}
	}
}

// renewOnce moves the key's deadline if the key is still this holder's, else it returns
// ErrLost. A renewal in doubt leaves the lock as certain as it was: the next one asks for
// the same, whether or not it was applied.
func (l *Lease) renewOnce(ctx context.Context) error {
	timeout := l.ttl / renewals
	defer l.fenced.Resume()
	if busy := l.fenced.Pause(); busy { // it has to wait for the fenced transactions, and a new renewal would lose its place in the queue
		timeout = max(timeout, l.ValidUntil()-l.now()-renewPause)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	sent := l.now()
	r, err := l.client.Txn().If(l.Guard()).Then(client.OpExpire(l.key, l.ttl)).Commit(ctx)
	switch {
	case err != nil:
		return err
	case !r.Succeeded:
		return lost(l.key, errGone)
	}
	l.acknowledged(sent)
	return nil
}

func (l *Lease) whyNotRenewed() error {
	if err := l.lastFailure.Load(); err != nil {
		return errors.Join(errNotRenewed, *err)
	}
	return errNotRenewed
}

// withGrace returns a context that ends grace after another one, or after now if that is
// over. What was begun can so be brought to a known end.
func withGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx.Err() != nil {
		return context.WithTimeout(context.WithoutCancel(ctx), grace)
	}
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(grace, cancel) })
	unbound := func() {}
	if deadline, ok := ctx.Deadline(); ok { // the client bounds a call without one
		longer, unbound = context.WithDeadline(longer, deadline.Add(grace))
	}
	return longer, func() { stop(); unbound(); cancel() }
}
