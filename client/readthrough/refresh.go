package readthrough

import (
	"context"
	"errors"
	"time"

	"github.com/ringfort/ringfort/client"
)

// refreshPause keeps the hits of a key from starting one futile refresh after another.
const refreshPause = time.Second

// needsRefresh goes by this machine's clock, so refresh checks again.
func (c *Cache[V]) needsRefresh(e entry, expires time.Time) bool {
	return c.cfg.RefreshBefore > 0 && e.kind == kindValue && time.Until(expires) <= c.cfg.RefreshBefore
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
	mark, err := c.client.Put(ctx, stored, entry{kindRefreshing, e.data}.bytes(), client.IfVersion(item.Version), client.KeepTTL())
	if err != nil {
		return err
	}
	r := c.load(ctx, key)
	if r.err != nil {
		return r.err
	}
	_, err = c.store(ctx, key, r.entry, client.VersionIs(stored, mark.Version))
	return err
}
