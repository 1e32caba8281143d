package readthrough

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
)

// refreshPause keeps the hits of a key from starting one futile refresh after another.
const refreshPause = time.Second

// needsRefresh goes by this machine's clock, so refresh checks again.
func (c *Cache[V]) needsRefresh(e entry, expires time.Time) bool {
	return c.cfg.RefreshBefore > 0 && e.kind == kindValue && time.Until(expires) <= c.cfg.RefreshBefore
}

// refreshes are the keys that a cache is refreshing. Every hit of a key that is due looks here.
type refreshes struct {
	keys  sync.Map
	count atomic.Int64
}

// startRefresh does nothing if the key has a refresh already. It leaves half of MaxLoads to misses.
func (c *Cache[V]) startRefresh(ctx context.Context, key string) {
	if 2*c.refreshes.count.Load() >= int64(c.cfg.MaxLoads) {
		return
	}
	_, running := c.refreshes.keys.LoadOrStore(key, nil)
	if running {
		return
	}
	c.refreshes.count.Add(1)
	c.flights.start(ctx, func(ctx context.Context) {
		c.refresh(ctx, key)
		c.refreshes.count.Add(-1)
		c.refreshes.keys.Delete(key)
	})
}

// refresh loads a key again while its value is still served.
func (c *Cache[V]) refresh(ctx context.Context, key string) {
	err := c.tryRefresh(ctx, key)
	overtaken := errors.Is(err, client.ErrConditionFailed) || errors.Is(err, client.ErrNotFound)
	if err != nil && !overtaken {
		c.warn("a refresh has failed", key, err)
		pause(ctx, refreshPause)
	}
}

// tryRefresh marks the value, so that one process loads it. The mark's version then serves as the claim.
func (c *Cache[V]) tryRefresh(ctx context.Context, key string) error {
	stored := c.cfg.Prefix + key
	item, err := c.client.Get(ctx, stored, client.LeaseIfPresent())
	e, err := entryOf(&item, err)
	if !c.needsRefresh(e, item.Expires) {
		return err
	}
	ttl, err := c.client.TTL(ctx, stored)
	if err != nil || ttl.Version != item.Version {
		return err
	}
	if early := ttl.Left - c.cfg.RefreshBefore; early > 0 {
		pause(ctx, min(early, refreshPause))
		if early > refreshPause {
			return nil
		}
	}
	mark, err := c.client.Put(ctx, stored, entry{kind: kindRefreshing, data: e.data}.bytes(), client.IfVersion(item.Version), client.KeepTTL())
	if err != nil {
		return err
	}
	r := c.load(ctx, key, c.newPermit())
	if r.err != nil {
		return r.err
	}
	_, err = c.store(ctx, key, r.entry, client.VersionIs(stored, mark.Version), nil)
	return err
}
