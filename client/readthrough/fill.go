package readthrough

import (
	"bytes"
	"context"
	"errors"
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
		return c.fallBack(err)(ctx, key)
	}
	return c.flights.failure(err)
}

// fillThroughCluster returns an error of the loader in the result, and all others separately.
func (c *Cache[V]) fillThroughCluster(ctx context.Context, key string) (result, error) {
	r, err := c.read(ctx, key)
	for waits := 0; err == nil && !r.isAnswer(); waits++ {
		if r.kind != kindClaim {
			var own *claim
			own, err = c.claim(ctx, key, r.entry)
			if err == nil {
				return c.loadAndStore(ctx, key, own), nil
			}
			if errors.Is(err, client.ErrConditionFailed) {
				r, err = c.read(ctx, key)
			}
		}
		switch {
		case err != nil, r.isAnswer():
		case waits == maxWaits:
			return c.load(ctx, key, c.newPermit()), nil
		case r.kind == kindClaim:
			r, err = c.awaitEnd(ctx, key, r.data)
		}
	}
	return r, err
}

// read is a linearizable read, which also fills the client's cache.
func (c *Cache[V]) read(ctx context.Context, key string) (result, error) {
	asOf := c.flights.now()
	item, err := c.client.Get(ctx, c.cfg.Prefix+key, client.LeaseIfPresent(), client.ReadTimeout(c.cfg.ClusterTimeout))
	e, err := entryOf(&item, err)
	return result{entry: e, asOf: asOf}, err
}

// awaitEnd returns what has replaced another process's claim.
func (c *Cache[V]) awaitEnd(ctx context.Context, key string, claimID []byte) (result, error) {
	changed, stop := watch(ctx, c.client, c.cfg.Prefix+key)
	defer stop()
	for {
		select {
		case <-changed:
		case <-time.After(pollEvery):
		case <-ctx.Done():
		}
		r, err := c.read(ctx, key)
		sameLoad := bytes.Equal(r.data, claimID)
		if sameLoad && r.kind == kindFoundNothing {
			r.entry = entry{kind: kindNotFound}
		}
		if !sameLoad || r.kind != kindClaim {
			return r, err
		}
	}
}

func (c *Cache[V]) loadAndStore(ctx context.Context, key string, own *claim) result {
	stopRenewing := own.keepAlive(ctx)
	defer stopRenewing()
	r := c.load(ctx, key, own.permit)
	asOf := c.flights.now()
	current := c.endClaim(ctx, key, own, r)
	if current { // so the result is also good for the callers that came during the load
		r.asOf = asOf
	}
	return r
}

// endClaim stores a result or else releases the claim, and reports whether the claim was still there.
func (c *Cache[V]) endClaim(ctx context.Context, key string, own *claim, r result) bool {
	if r.err == nil {
		current, err := c.store(ctx, key, r.entry, own.guard, own.id)
		if err == nil {
			return current
		}
		c.warn("a loaded value could not be stored", key, err)
	}
	current, err := own.release(ctx)
	if err != nil {
		c.warn("other processes have to wait until the claim of a failed load expires", key, err)
	}
	return current
}

// store replaces the key with the result of a load, and reports whether the guard has allowed that (RT2).
func (c *Cache[V]) store(ctx context.Context, key string, e entry, guard client.Compare, claimID []byte) (current bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.ClusterTimeout)
	defer cancel()
	ttl := c.cfg.TTL
	if e.kind == kindNotFound {
		ttl = c.cfg.NotFoundTTL
	}
	if ttl == 0 {
		e, ttl = entry{kind: kindFoundNothing, data: claimID}, minClaimTTL
	}
	began := time.Now()
	r, err := c.client.Txn().If(guard).Then(client.OpPut(c.cfg.Prefix+key, e.bytes(), client.WithTTL(ttl))).Commit(ctx)
	if err != nil {
		return false, err
	}
	c.storeTime.Store(int64(time.Since(began)))
	if !r.Succeeded {
		c.discarded.Add(1)
	}
	return r.Succeeded, nil
}
