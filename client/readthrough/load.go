package readthrough

import (
	"context"
	"slices"
	"time"

	"go.opentelemetry.io/otel/trace"
)

// maxGrace limits the wait for a loader whose context has ended. It fits into the time that mayServe allows
// for an attempt.
const maxGrace = 250 * time.Millisecond

// loadAndFinish finishes a batch with one call of the loader, and one more for each key that the call leaves
// undecided. It stores the results of claimed keys, and acquires a permit if p is nil.
func (c *CacheOf[K, V]) loadAndFinish(ctx context.Context, batch []*flight, p *permit) {
	setAtOrigin(batch, true)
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
	var jitter float64
	if own := batch[0].claim; own != nil {
		jitter = c.jitterOf(own.version, batch[0].key)
	}
	inParallel(len(batch), func(i int) {
		f, r, asOf := batch[i], results[i], c.flights.now()
		if r.err == errUndecided {
			c.loadAndFinish(ctx, []*flight{f}, nil)
			return
		}
		f.atOrigin.Store(r.err != nil) // only the store is left
		r.ttl -= time.Duration(jitter * float64(r.ttl))
		if f.claim != nil && c.endClaim(ctx, f, r) {
			r.asOf = asOf // so the result is also good for the callers that came during the load
		}
		c.flights.finish(f, r)
	})
}

// loadUnclaimed finishes a batch without storing its results.
func (c *CacheOf[K, V]) loadUnclaimed(ctx context.Context, batch []*flight) {
	c.loadAndFinish(ctx, batch, nil)
}

// load calls the loader, and abandons it when its time is over. The loader keeps the permit until it returns.
func (c *CacheOf[K, V]) load(ctx context.Context, batch []*flight, p *permit) []result {
	this := c.newCall(ctx, batch, p)
	waits.begin(this, batch)
	defer waits.end(this)
	limited, cancel := context.WithTimeoutCause(withCall(ctx, this), c.cfg.LoadTimeout, ErrLoadTimeout)
	defer cancel()
	c.counters.loads.Add(1)
	asOf, done := c.flights.now(), make(chan []result, 1)
	go func() {
		defer p.release()
		done <- c.callLoader(limited, this, batch)
	}()
	var results []result
	select {
	case results = <-done:
	case <-limited.Done():
		results = c.awaitLateResults(ctx, done, len(batch))
	}
	failed := false
	for i, r := range results {
		results[i].asOf = asOf
		if r.isAnswer() || r.err == errUndecided && ctx.Err() == nil {
			continue
		}
		failed = true
		if isOverdue(limited) {
			<-limited.Done() // a nested read may notice the deadline first
		}
		if limited.Err() != nil {
			results[i] = c.flights.failure(context.Cause(limited))
			results[i].blamed = this.keys
		}
	}
	if failed {
		c.counters.loadErrors.Add(1)
	}
	c.suspects.note(this.keys, results)
	c.failures.note(this.keys, results)
	return results
}

// awaitLateResults gives the loader of a batch a moment to return the keys that it has loaded in time.
// The results are empty if it does not.
func (c *CacheOf[K, V]) awaitLateResults(ctx context.Context, done <-chan []result, keys int) []result {
	if keys > 1 {
		select {
		case results := <-done:
			return results
		case <-time.After(min(c.cfg.LoadTimeout/4, maxGrace)):
		case <-ctx.Done():
		}
	}
	return make([]result, keys)
}

// detach returns the values with which the loads that a caller starts are run. The caller's own, such as a
// database transaction or a tenant, would leak into a result that everybody gets (RT13).
func (c *CacheOf[K, V]) detach(caller context.Context) context.Context {
	load := trace.ContextWithSpan(context.Background(), trace.SpanFromContext(caller))
	if c.cfg.LoadContext != nil {
		load = c.cfg.LoadContext(load, caller)
	}
	return withCall(load, callOf(caller))
}

func (c *CacheOf[K, V]) newCall(ctx context.Context, batch []*flight, p *permit) *call {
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
