package lock

import (
	"context"
	"errors"
	"sync"
)

// probes maps a queue to the *probe that is in flight for it.
var probes sync.Map

// probe is the first request of a call of Lock.
type probe struct {
	done  chan struct{}
	taken bool // it has acquired the lock, or found it held
}

// tryShared is try, except that concurrent calls of one client share the news that the lock is taken.
// A burst of calls then costs a few writes, not one each. Failures are not shared.
func (a *attempt) tryShared(ctx context.Context) (*Lease, error) {
	entry, inFlight := probes.LoadOrStore(a.queue, &probe{done: make(chan struct{})})
	p := entry.(*probe)
	if inFlight {
		select {
		case <-ctx.Done():
		case <-p.done:
			if p.taken {
				return nil, failed(a.key, ErrHeld)
			}
		}
		return a.try(ctx)
	}
	defer close(p.done)
	defer probes.Delete(a.queue)
	l, err := a.try(ctx)
	p.taken = err == nil || errors.Is(err, ErrHeld) && !errors.Is(err, ErrNotALock)
	return l, err
}
