package readthrough

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"
)

// permit is one of MaxLoads places for a call of the loader. Both of its methods may be repeated.
type permit struct {
	places  chan struct{}
	maxWait time.Duration
	held    atomic.Bool
}

func (c *Cache[V]) newPermit() *permit { return &permit{places: c.loading, maxWait: c.cfg.LoadTimeout} }

func (p *permit) acquire(ctx context.Context) error {
	if p.held.Load() {
		return nil
	}
	select {
	case p.places <- struct{}{}:
		p.held.Store(true)
		return nil
	case <-time.After(p.maxWait):
		return ErrTooManyLoads
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (p *permit) release() {
	if p.held.CompareAndSwap(true, false) {
		<-p.places
	}
}

// load calls the loader, and abandons it when its time is over. The loader keeps the permit until it returns.
func (c *Cache[V]) load(ctx context.Context, key string, p *permit) result {
	if err := p.acquire(ctx); err != nil {
		return c.flights.failure(err)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, c.cfg.LoadTimeout, ErrLoadTimeout)
	defer cancel()
	c.loads.Add(1)
	asOf, done := c.flights.now(), make(chan result, 1)
	go func() {
		defer p.release()
		e, err := c.callLoader(ctx, key)
		done <- result{e, err, asOf}
	}()
	var r result
	select {
	case r = <-done:
	case <-ctx.Done():
	}
	if r.isAnswer() {
		return r
	}
	c.loadErrors.Add(1)
	if ctx.Err() != nil {
		return c.flights.failure(context.Cause(ctx))
	}
	return r
}

// callLoader recovers from a panic, because the callers cannot do that for another goroutine.
func (c *Cache[V]) callLoader(ctx context.Context, key string) (e entry, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %v\n%s", ErrLoadPanic, cause, debug.Stack())
		}
	}()
	value, err := c.cfg.Load(ctx, key)
	if errors.Is(err, ErrNotFound) {
		return entry{kind: kindNotFound}, nil
	}
	if err != nil {
		return entry{}, fmt.Errorf("load: %w", err)
	}
	data, err := c.cfg.Encode(value)
	if err != nil {
		return entry{}, fmt.Errorf("encode: %w", err)
	}
	return entry{kind: kindValue, data: data}, nil
}
