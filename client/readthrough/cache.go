package readthrough

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
)

// After a fallback, reads wait ClusterTimeout/outageFactor, for the next ClusterTimeout*outageFactor. A lasting
// outage then delays most reads little, while the shards that still work go on protecting the origin.
const outageFactor = 10

// Cache reads values of one type through a cluster. It is safe for concurrent use.
type Cache[V any] struct {
	client  *client.Client
	cfg     Config[V]
	flights *flights

	usualRead, outageRead []client.ReadOption
	outageUntil           atomic.Pointer[time.Time]
	lastWarning           atomic.Int64 // in seconds since 1970

	loads, loadErrors, stored, fallbacks atomic.Uint64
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
		client: c, cfg: cfg, flights: newFlights(cfg.MaxLoads),
		usualRead: readWithin(cfg.ClusterTimeout), outageRead: readWithin(cfg.ClusterTimeout / outageFactor),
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
			c.flights.inBackground(ctx, key, c.refresh)
		}
		return e, nil
	case err == nil:
		return c.flights.share(ctx, key, c.fill)
	case c.mayFallBack(err) && !isOverdue(ctx):
		c.noteOutage(key, err)
		return c.flights.share(ctx, key, c.fallBack)
	}
	return entry{}, err
}

func (c *Cache[V]) readOptions() []client.ReadOption {
	if until := c.outageUntil.Load(); until != nil && time.Now().Before(*until) {
		return c.outageRead
	}
	return c.usualRead
}

func (c *Cache[V]) mayFallBack(err error) bool { return c.cfg.LoadIfUnavailable && isOutage(err) }

// isOverdue does not ask ctx.Err, because the client may notice the deadline first.
func isOverdue(ctx context.Context) bool {
	deadline, limited := ctx.Deadline()
	return limited && time.Until(deadline) <= 0
}

// noteOutage does not extend an outage, since the short timeout may be too short for a healthy cluster.
func (c *Cache[V]) noteOutage(key string, err error) {
	if until := c.outageUntil.Load(); until == nil || time.Since(*until) >= c.cfg.ClusterTimeout/2 {
		c.outageUntil.Store(new(time.Now().Add(c.cfg.ClusterTimeout * outageFactor)))
	}
	c.warn("the cluster is unavailable, so the loader is called directly", key, err)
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
	Stored     uint64 // loads whose result was stored
	Fallbacks  uint64 // loads because the cluster was unavailable
}

// Stats returns the totals since New.
func (c *Cache[V]) Stats() Stats {
	return Stats{Loads: c.loads.Load(), LoadErrors: c.loadErrors.Load(), Stored: c.stored.Load(), Fallbacks: c.fallbacks.Load()}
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
