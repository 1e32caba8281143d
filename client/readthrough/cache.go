package readthrough

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
)

// Cache reads values of one type through a cluster. It is safe for concurrent use.
type Cache[V any] struct {
	client    *client.Client
	cfg       Config[V]
	flights   *flights
	permits   *permits
	suspects  *suspects
	refreshes refreshes
	outage    outage

	usualRead, outageRead          []client.ReadOption
	missTime, claimTime, storeTime atomic.Int64 // how long the latest request of each kind took
	lastWarning                    atomic.Int64 // in seconds since 1970

	loads, loadErrors, discarded, fallbacks, stale atomic.Uint64
}

// New returns a cache. It sends no request. Close the cache before its client.
func New[V any](c *client.Client, cfg Config[V]) (*Cache[V], error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	cfg.setDefaults()
	readWithin := func(timeout time.Duration) []client.ReadOption {
		opts := []client.ReadOption{client.Piecewise(), client.LeaseIfPresent(), client.ReadTimeout(timeout)}
		if cfg.MaxStale > 0 {
			opts = append(opts, client.BoundedStale(cfg.MaxStale))
		}
		return opts
	}
	return &Cache[V]{
		client: c, cfg: cfg, flights: newFlights(), permits: newPermits(cfg.MaxLoads, cfg.LoadTimeout),
		suspects:  newSuspects(cfg.MaxBatch, cfg.MaxLoads),
		usualRead: readWithin(cfg.ClusterTimeout), outageRead: readWithin(cfg.ClusterTimeout / outageDivisor),
	}, nil
}

// Get returns the value of a key from the client's memory, the cluster or the loader. Each caller gets
// its own decoded copy. The error is [ErrNotFound], or wraps that of the loader, the client or ctx.
// A load that has begun continues after ctx has ended, so that the next caller finds its result.
func (c *Cache[V]) Get(ctx context.Context, key string) (value V, err error) {
	l := c.find(ctx, key)
	if l.kind == kindNotFound {
		err = ErrNotFound
	} else {
		value, err = c.decode(&l)
	}
	noteNotFound(ctx, err)
	return value, err
}

func (c *Cache[V]) find(ctx context.Context, key string) lookup {
	if c.flights.closed() {
		return lookup{key: key, err: ErrClosed}
	}
	began := time.Now()
	item, err := c.client.Get(ctx, c.cfg.Prefix+key, c.readOptions()...)
	e, err := entryOf(&item, err)
	if e.isAnswer() && !c.isExpired(e) && !c.needsRefresh(e) {
		return lookup{key: key, entry: e, err: nil}
	}
	l := &lookup{key: key, entry: e, err: err}
	if l.isAbsent() {
		c.missTime.Store(int64(time.Since(began)))
	}
	c.resolve(ctx, []*lookup{l})
	return *l
}

// GetMany is like Get for several keys, and loads the missing ones together if [Config.LoadMany] is set.
// The result leaves out the keys that the origin does not have, and is not a snapshot. If some keys fail,
// it returns the others with the error of the first.
func (c *Cache[V]) GetMany(ctx context.Context, keys []string) (values map[string]V, err error) {
	if c.flights.closed() {
		return nil, fmt.Errorf("readthrough: get from %q: %w", c.cfg.Prefix, ErrClosed)
	}
	var lookups []*lookup
	var stored []string
	seen := make(map[string]bool, len(keys))
	for _, key := range keys {
		if !seen[key] {
			seen[key] = true
			lookups, stored = append(lookups, &lookup{key: key}), append(stored, c.cfg.Prefix+key)
		}
	}
	began := time.Now()
	items, readErr := c.client.GetMany(ctx, stored, c.readOptions()...)
	for i, l := range lookups {
		l.entry, l.err = entryOf(&items[i].Item, items[i].Err)
	}
	if readErr == nil && slices.ContainsFunc(lookups, (*lookup).isAbsent) {
		c.missTime.Store(int64(time.Since(began)))
	}
	c.resolve(ctx, lookups)
	values = make(map[string]V, len(lookups))
	for _, l := range lookups {
		if l.kind == kindNotFound {
			continue
		}
		if value, failure := c.decode(l); failure == nil {
			values[l.key] = value
		} else if err == nil {
			err = failure
		}
	}
	noteNotFound(ctx, err)
	return values, err
}

func (c *Cache[V]) decode(l *lookup) (value V, err error) {
	if l.err != nil {
		return value, fmt.Errorf("readthrough: get %q: %w", c.cfg.Prefix+l.key, l.err)
	}
	value, err = c.cfg.Decode(l.data)
	if err != nil {
		return value, fmt.Errorf("readthrough: get %q: %w: %w", c.cfg.Prefix+l.key, ErrBadEntry, err)
	}
	return value, nil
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
	Stale      uint64 // expired values that were returned because of StaleIfError
}

// Stats returns the totals since New.
func (c *Cache[V]) Stats() Stats {
	return Stats{
		Loads: c.loads.Load(), LoadErrors: c.loadErrors.Load(), Discarded: c.discarded.Load(),
		Fallbacks: c.fallbacks.Load(), Stale: c.stale.Load(),
	}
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
