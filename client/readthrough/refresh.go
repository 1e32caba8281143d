package readthrough

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// needsRefresh reports whether a read that is served an entry should load it again in the background.
func (c *CacheOf[K, V]) needsRefresh(e entry) bool {
	if e.failedAt != 0 {
		return c.sinceFailure(e) >= c.cfg.retryPause()
	}
	if c.cfg.RefreshBefore == 0 || e.kind != kindValue {
		return false
	}
	// A value with a short TTL must not be due as soon as it is stored. A version is the shard time of its write.
	share := max(0.5, float64(c.cfg.RefreshBefore)/float64(c.cfg.TTL))
	life := e.expires.Sub(time.UnixMicro(int64(e.version)))
	return e.expires.Sub(c.client.ShardTime()) <= min(c.cfg.RefreshBefore, time.Duration(share*float64(life)))
}

// refreshes are the keys that a cache is refreshing. Every hit of a key that is due looks here.
type refreshes struct {
	keys          sync.Map
	batches, size atomic.Int64 // how many are running, and with how many keys
}

// startRefresh skips the keys that have a refresh already. It leaves half of the permits to misses.
func (c *CacheOf[K, V]) startRefresh(ctx context.Context, due []*lookup) {
	if len(due) == 0 {
		return
	}
	ctx = withCall(c.detach(ctx), nil)
	for _, part := range batchesOf(c.suspects, due, func(l *lookup) string { return l.key }) {
		if 2*c.refreshes.batches.Load() >= int64(c.cfg.MaxLoads) || 2*c.refreshes.size.Load() >= int64(c.permits.maxKeys) {
			return
		}
		var batch []*flight
		for _, l := range part {
			if _, running := c.refreshes.keys.LoadOrStore(l.key, nil); !running {
				batch = append(batch, newFlight(l))
			}
		}
		if len(batch) > 0 {
			c.refreshes.batches.Add(1)
			c.refreshes.size.Add(int64(len(batch)))
			c.flights.start(ctx, func(ctx context.Context) { c.refresh(ctx, batch) })
		}
	}
}

// refresh loads keys again while their values are still served. It leaves nothing in the cluster that
// outlasts its claims, so a later read retries it however it has ended.
func (c *CacheOf[K, V]) refresh(ctx context.Context, batch []*flight) {
	c.inspect(ctx, batch, c.needsRefresh)
	var free []*flight
	for _, f := range batch {
		if f.seen.err == nil && f.reloads && f.holder.kind != kindClaim {
			c.permits.addCaller(ctx, &f.demand, false)
			free = append(free, f)
		}
	}
	if len(free) > 0 {
		leave := func(context.Context, []*flight) {}
		c.claimAndLoad(ctx, free, leave, leave)
	}
	c.refreshes.batches.Add(-1)
	c.refreshes.size.Add(-int64(len(batch)))
	futile := false
	for _, f := range batch {
		if err := cmp.Or(f.seen.err, f.err); err != nil {
			c.warn("a refresh has failed, and a later read will retry it", f.key, err)
		}
		futile = futile || f.claim == nil
	}
	if futile { // Otherwise each hit would ask the cluster again.
		pause(ctx, c.cfg.retryPause())
	}
	for _, f := range batch {
		c.refreshes.keys.Delete(f.key)
	}
}
