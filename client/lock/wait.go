package lock

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
)

const (
	// perWaiter is how much time each waiter gets to take a lock before others try: a
	// write, and the news of it. All of them together get no more than maxDelay.
	perWaiter = 2 * time.Millisecond
	maxDelay  = 500 * time.Millisecond
	// outagePause is between requests, and between polls, during an outage.
	outagePause = time.Second
	// pollsPerWatch is how often a waiter reads the lock before it tries to watch it again.
	pollsPerWatch = 5
)

// drawDelay is when this waiter tries to take a lock that has come free. If all tried at once,
// each release would cost as many writes as there are waiters. How many there are nobody
// knows, but the last holder has counted how often it was passed over: so often, on
// average, if as many waited. Each one draws a moment out of a time that has room for them,
// and whoever hears that the lock is taken lets its turn pass.
func (a *attempt) drawDelay() time.Duration {
	room := min(time.Duration(a.last.handovers)*perWaiter, maxDelay)
	return time.Duration(a.random.Int64N(int64(room) + 1))
}

// observation is what a waiter hears of the lock.
type observation struct {
	holder Holder
	err    error
}

// wait waits until it has the lock.
func (a *attempt) wait(ctx context.Context) (*Lease, error) {
	watching, stop := context.WithCancel(ctx)
	seen := make(chan observation)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer stop()
	watcher.Go(func() { follow(watching, a.client, a.key, seen) })
	turn := time.NewTimer(0)
	defer turn.Stop()
	turn.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil, failed(a.key, ctx.Err())
		case s := <-seen:
			switch {
			case s.err != nil:
				return nil, s.err
			case s.holder.IsZero():
				turn.Reset(a.drawDelay())
			case s.holder.nonce == a.nonce:
				turn.Reset(0) // a request in doubt has got it
			default:
				a.saw(s.holder)
				turn.Stop()
			}
		case <-turn.C:
			l, err := a.request(ctx)
			switch {
			case err == nil:
				return l, nil
			case errors.Is(err, ErrHeld): // and seen tells when it is free
			case isTemporary(err) && ctx.Err() == nil, errors.Is(err, ErrLost):
				turn.Reset(outagePause/2 + time.Duration(a.random.Int64N(int64(outagePause))))
			default:
				return nil, err
			}
		}
	}
}

// follow hands on what Observe tells, through outages, until ctx ends. Whenever the lock cannot be
// watched, for example because the nodes are at their limit of watches, it reads the lock instead.
func follow(ctx context.Context, c *client.Client, key string, seen chan<- observation) {
	tell := func(h Holder, err error) bool {
		if err != nil && isTemporary(err) {
			return false
		}
		select {
		case seen <- observation{h, err}:
			return true
		case <-ctx.Done():
			return false
		}
	}
	for {
		observe(ctx, c, key, client.WithResync(), client.WithStalls())(tell)
		for range pollsPerWatch {
			tell(Current(ctx, c, key))
			select {
			case <-time.After(outagePause):
			case <-ctx.Done():
				return
			}
		}
	}
}
