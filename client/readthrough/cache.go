package readthrough

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
)

// Cache reads values of one type through a cluster. It is safe for concurrent use.
type Cache[V any] struct {
	client    *client.Client
	cfg       Config[V]
	flights   *flights
	loading   chan struct{} // see permit
	refreshes refreshes
	outage    outage

	usualRead, outageRead []client.ReadOption
	storeTime             atomic.Int64 // how long the latest store took
	lastWarning           atomic.Int64 // in seconds since 1970

	loads, loadErrors, discarded, fallbacks atomic.Uint64
}

// New returns a cache. It sends no request. Close the cache before its client.
func New[V any](c *client.Client, cfg Config[V]) (*Cache[V], error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	cfg.setDefaults()
	readWithin := func(timeout time.Duration) []client.ReadOption {
		opts := []client.ReadOption{client.LeaseIfPresent(), client.ReadTimeout(timeout)}
		if cfg.MaxStale > 0 {
			opts = append(opts, client.BoundedStale(cfg.MaxStale))
		}
		return opts
	}
	return &Cache[V]{
		client: c, cfg: cfg, flights: newFlights(), loading: make(chan struct{}, cfg.MaxLoads),
		usualRead: readWithin(cfg.ClusterTimeout), outageRead: readWithin(cfg.ClusterTimeout / outageDivisor),
	}, nil
}

// Get returns the value of a key from the client's memory, the cluster or the loader. Each caller gets
// its own decoded copy. The error is [ErrNotFound], or wraps that of the loader, the client or ctx.
// A load continues after ctx has ended, so that the next caller finds its result.
func (c *Cache[V]) Get(ctx context.Context, key string) (value V, err error) {
	e, err := c.find(ctx, key)
	switch {
	case err != nil:
		return value, fmt.Errorf("readthrough: get %q: %w", c.cfg.Prefix+key, err)
	case e.kind == kindNotFound:
		return value, ErrNotFound
	}
	value, err = c.cfg.Decode(e.data)
	if err != nil {
		return value, fmt.Errorf("readthrough: get %q: %w: %w", c.cfg.Prefix+key, ErrBadEntry, err)
	}
	return value, nil
}

func (c *Cache[V]) find(ctx context.Context, key string) (entry, error) {
	if c.flights.closed() {
		return entry{}, ErrClosed
	}
	item, err := c.client.Get(ctx, c.cfg.Prefix+key, c.readOptions()...)
	e, err := entryOf(&item, err)
	switch {
	case e.isAnswer():
		if c.needsRefresh(e, item.Expires) {
			c.startRefresh(ctx, key)
		}
		return e, nil
	case err == nil:
		return c.flights.share(ctx, key, c.fill)
	case c.mayFallBack(err) && isOverdue(ctx): // the cause may be the caller's own deadline
		c.probe(ctx, key, false)
		err = fmt.Errorf("%w; no time was left for the loader, so consider a shorter ClusterTimeout", err)
	case c.mayFallBack(err):
		c.probe(ctx, key, true)
		return c.flights.share(ctx, key, c.fallBack(err))
	}
	return entry{}, err
}

func (c *Cache[V]) readOptions() []client.ReadOption {
	if c.outage.confirmed.Load() {
		return c.outageRead
	}
	return c.usualRead
}

// Invalidate removes keys, and keeps the loads in progress from being stored. Call it after the origin
// has committed a change. If it fails, retry it: the old value may otherwise stay until its TTL ends.
func (c *Cache[V]) Invalidate(ctx context.Context, keys ...string) error {
	stored := make([]string, len(keys))
	for i, key := range keys {
		stored[i] = c.cfg.Prefix + key
	}
	if _, err := c.client.DeleteMany(ctx, stored); err != nil {
		return fmt.Errorf("readthrough: invalidate: %w", err)
	}
	return nil
}

// Close cancels the loads in progress and hands their keys to other processes. It does not wait for a
// loader that ignores its context, and it does not close the client.
func (c *Cache[V]) Close() { c.flights.close() }

// Stats counts the work of a cache. [client.Client.Stats] has the hits in memory.
type Stats struct {
	Loads      uint64 // calls of the loader, including refreshes
	LoadErrors uint64 // loads that failed or timed out, other than with ErrNotFound
	Discarded  uint64 // results that were not stored, because their key was invalidated or their claim had expired
	Fallbacks  uint64 // loads because the cluster was unavailable
}

// Stats returns the totals since New.
func (c *Cache[V]) Stats() Stats {
	return Stats{Loads: c.loads.Load(), LoadErrors: c.loadErrors.Load(), Discarded: c.discarded.Load(), Fallbacks: c.fallbacks.Load()}
}

func (c *Cache[V]) warn(message, key string, err error) {
	if errors.Is(err, ErrClosed) || errors.Is(err, client.ErrCanceled) {
		return
	}
	now := time.Now().Unix()
	last := c.lastWarning.Swap(now)
	if last != now {
		c.cfg.Logger.Warn("readthrough: "+message, "key", c.cfg.Prefix+key, "error", err)
	}
}
