package readthrough

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/ringfort/ringfort/client"
)

// maxWaits is how many loads of other processes may end without a stored result before a process stops
// waiting for its turn (RT4).
const maxWaits = 3

// fill finds the entry of a key that a caller has missed.
func (c *Cache[V]) fill(ctx context.Context, key string) result {
	r, err := c.fillThroughCluster(ctx, key)
	switch {
	case err == nil:
		return r
	case c.mayFallBack(err):
		c.noteOutage(key, err)
		return c.fallBack(ctx, key)
	}
	return result{err: err}
}

// fillThroughCluster returns the errors of the cluster separately from those of the loader.
func (c *Cache[V]) fillThroughCluster(ctx context.Context, key string) (result, error) {
	for waits := 0; ; waits++ {
		r := c.read(ctx, key)
		if r.err == nil && r.kind == kindAbsent {
			own, err := c.claim(ctx, key)
			if err == nil {
				return c.loadAndStore(ctx, key, own), nil
			}
			if !errors.Is(err, client.ErrConditionFailed) {
				return result{}, err
			}
			r = c.read(ctx, key)
		}
		if r.kind == kindClaim && waits < maxWaits {
			r = c.awaitEnd(ctx, key, r.entry)
		}
		switch {
		case r.err != nil, r.isAnswer():
			return r, r.err
		case waits == maxWaits:
			return c.load(ctx, key), nil
		}
	}
}

// read is a linearizable read, which also fills the client's cache.
func (c *Cache[V]) read(ctx context.Context, key string) result {
	asOf := c.flights.now()
	item, err := c.client.Get(ctx, c.cfg.Prefix+key, client.LeaseIfPresent(), client.ReadTimeout(c.cfg.ClusterTimeout))
	e, err := entryOf(&item, err)
	return result{e, err, asOf}
}

// awaitEnd returns what has replaced another process's claim.
func (c *Cache[V]) awaitEnd(ctx context.Context, key string, claim entry) result {
	changed, stop := watch(ctx, c.client, c.cfg.Prefix+key)
	defer stop()
	for {
		select {
		case <-changed:
		case <-time.After(pollEvery):
		case <-ctx.Done():
		}
		if r := c.read(ctx, key); r.kind != kindClaim || !bytes.Equal(r.data, claim.data) {
			return r
		}
	}
}

func (c *Cache[V]) loadAndStore(ctx context.Context, key string, own claim) result {
	stopRenewing := own.keepAlive(ctx)
	defer stopRenewing()
	r := c.load(ctx, key)
	if r.err == nil {
		asOf := c.flights.now()
		current, err := c.store(ctx, key, r.entry, own.guard)
		if current { // so the result is also good for the callers that came during the load
			r.asOf = asOf
		}
		if err == nil {
			return r
		}
		c.warn("a loaded value could not be stored", key, err)
	}
	if err := own.release(ctx); err != nil {
		c.warn("other processes have to wait until the claim of a failed load expires", key, err)
	}
	return r
}

// store replaces the key with the result of a load, and reports whether the guard has allowed that (RT2).
func (c *Cache[V]) store(ctx context.Context, key string, e entry, guard client.Compare) (current bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.ClusterTimeout)
	defer cancel()
	ttl := c.cfg.TTL
	if e.kind == kindNotFound {
		ttl = c.cfg.NotFoundTTL
	}
	write := client.OpDelete(c.cfg.Prefix + key)
	if ttl > 0 {
		write = client.OpPut(c.cfg.Prefix+key, e.bytes(), client.WithTTL(ttl))
	}
	r, err := c.client.Txn().If(guard).Then(write).Commit(ctx)
	if r.Succeeded && ttl > 0 {
		c.stored.Add(1)
	}
	return r.Succeeded, err
}

func (c *Cache[V]) fallBack(ctx context.Context, key string) result {
	c.fallbacks.Add(1)
	return c.load(ctx, key)
}

// load calls the loader, and abandons it when its time is over.
func (c *Cache[V]) load(ctx context.Context, key string) result {
	ctx, cancel := context.WithTimeoutCause(ctx, c.cfg.LoadTimeout, ErrLoadTimeout)
	defer cancel()
	c.loads.Add(1)
	asOf, done := c.flights.now(), make(chan result, 1)
	go func() {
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
		r.err = context.Cause(ctx)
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
	return entry{kindValue, data}, nil
}
