package readthrough

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"
)

// loadAndFinish finishes a batch with one call of the loader, and stores the results of claimed keys.
// It acquires a permit if p is nil.
func (c *Cache[V]) loadAndFinish(ctx context.Context, batch []*flight, p *permit) {
	var err error
	if p == nil {
		p, err = c.permits.acquire(ctx, batch)
	}
	var results []result
	if err != nil {
		results = slices.Repeat([]result{c.flights.failure(err)}, len(batch))
	} else {
		began := time.Now()
		defer func() { c.permits.observe(time.Since(began) + time.Duration(c.claimTime.Load())) }()
		results = c.load(ctx, batch, p)
	}
	jitter := c.jitterOf(batch[0])
	inParallel(len(batch), func(i int) {
		f, r, asOf := batch[i], results[i], c.flights.now()
		r.ttl -= time.Duration(jitter * float64(r.ttl))
		if f.claim != nil && c.endClaim(ctx, f, r) {
			r.asOf = asOf // so the result is also good for the callers that came during the load
		}
		c.flights.finish(f, r)
	})
}

// loadUnclaimed finishes a batch without storing its results.
func (c *Cache[V]) loadUnclaimed(ctx context.Context, batch []*flight) {
	c.loadAndFinish(ctx, batch, nil)
}

// load calls the loader, and abandons it when its time is over. The loader keeps the permit until it returns.
func (c *Cache[V]) load(ctx context.Context, batch []*flight, p *permit) []result {
	this := c.newCall(ctx, batch, p)
	waits.begin(this, batch)
	defer waits.end(this)
	ctx, cancel := context.WithTimeoutCause(withCall(ctx, this), c.cfg.LoadTimeout, ErrLoadTimeout)
	defer cancel()
	c.loads.Add(1)
	asOf, done := c.flights.now(), make(chan []result, 1)
	go func() {
		defer p.release()
		results, err := c.callLoader(ctx, this)
		if err != nil {
			results = slices.Repeat([]result{{err: err}}, len(batch))
		}
		done <- results
	}()
	results, failed := make([]result, len(batch)), false
	select {
	case results = <-done:
	case <-ctx.Done():
	}
	for i, r := range results {
		results[i].asOf = asOf
		if r.isAnswer() {
			continue
		}
		failed = true
		if isOverdue(ctx) {
			<-ctx.Done() // a nested read may notice the deadline first
		}
		if ctx.Err() != nil {
			results[i] = c.flights.failure(context.Cause(ctx))
		}
	}
	if failed {
		c.loadErrors.Add(1)
	}
	return results
}

func (c *Cache[V]) newCall(ctx context.Context, batch []*flight, p *permit) *call {
	this := &call{cache: c.flights, prefix: c.cfg.Prefix, permit: p, parent: callOf(ctx), depth: 1, awaited: make(map[*flight]int)}
	for _, f := range batch {
		this.keys = append(this.keys, f.key)
	}
	if own := batch[0].claim; own != nil {
		this.claimID = own.id
	}
	if this.parent != nil {
		this.depth += this.parent.depth
	}
	return this
}

// callLoader recovers from a panic, because the callers cannot do that for another goroutine.
func (c *Cache[V]) callLoader(ctx context.Context, this *call) (results []result, err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %v\n%s", ErrLoadPanic, cause, debug.Stack())
		}
	}()
	if len(this.keys) == 1 && c.cfg.Load != nil {
		return []result{c.loadOne(ctx, this)}, nil
	}
	values, err := c.cfg.LoadMany(ctx, slices.Clone(this.keys))
	failed, partial := err.(KeyErrors) // a wrapped one may come without the values
	if err != nil && !partial {
		return nil, loadManyError(err)
	}
	for _, key := range this.keys {
		r := notFound(c.cfg.NotFoundTTL)
		if err := failed[key]; err != nil {
			r = result{err: loadManyError(err)}
		} else if value, found := values[key]; found {
			r = c.encode(key, value)
		}
		results = append(results, r)
	}
	return results, nil
}

func loadManyError(err error) error {
	if errors.Is(err, ErrNotFound) {
		return fmt.Errorf("load: %v (LoadMany reports a missing key by leaving it out)", err)
	}
	return fmt.Errorf("load: %w", err)
}

func (c *Cache[V]) loadOne(ctx context.Context, this *call) result {
	value, err := c.cfg.Load(ctx, this.keys[0])
	switch {
	case err == nil:
		return c.encode(this.keys[0], value)
	case !errors.Is(err, ErrNotFound):
		return result{err: fmt.Errorf("load: %w", err)}
	case !this.sawNotFound.Load():
		return notFound(c.cfg.NotFoundTTL)
	case err == ErrNotFound: // It may be about either key, so it is not cached.
		return notFound(0)
	}
	return result{err: fmt.Errorf("load: %w", err)} // Only the message says which key is missing.
}

func notFound(ttl time.Duration) result { return result{entry: entry{kind: kindNotFound}, ttl: ttl} }

func (c *Cache[V]) encode(key string, value V) result {
	data, err := c.cfg.Encode(value)
	if err != nil {
		return result{err: fmt.Errorf("encode: %w", err)}
	}
	return result{entry: entry{kind: kindValue, data: data}, ttl: c.cfg.ttlOf(key, value)}
}
