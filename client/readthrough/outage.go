package readthrough

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/internal/clienterr"
)

// outageDivisor shortens ClusterTimeout during an outage. Each read is then delayed little, while the
// shards that still work go on protecting the origin.
const outageDivisor = 10

// outage is the state of LoadIfUnavailable.
type outage struct{ probing, confirmed atomic.Bool }

func (c *Cache[V]) mayFallBack(err error) bool {
	return c.cfg.LoadIfUnavailable && clienterr.IsOutage(err)
}

// probe keeps reading a key whose read has failed, with the full timeout. The outage lasts until that works.
func (c *Cache[V]) probe(ctx context.Context, key string, confirmed bool) {
	if !c.outage.probing.CompareAndSwap(false, true) {
		return
	}
	c.outage.confirmed.Store(confirmed)
	c.flights.start(ctx, func(ctx context.Context) {
		defer c.outage.probing.Store(false)
		for {
			_, err := c.client.Get(ctx, c.cfg.Prefix+key, client.KeysOnly(), client.ReadTimeout(c.cfg.ClusterTimeout))
			c.outage.confirmed.Store(clienterr.IsOutage(err))
			if !clienterr.IsOutage(err) || !pause(ctx, pollEvery) {
				return
			}
		}
	})
}

// fallBack returns the work of a flight that does without the cluster.
func (c *Cache[V]) fallBack(cause error) func(context.Context, string) result {
	return func(ctx context.Context, key string) result {
		c.fallbacks.Add(1)
		c.warn("the cluster is unavailable, so the loader is called directly", key, cause)
		return c.load(ctx, key, c.newPermit())
	}
}

// isOverdue does not ask ctx.Err, because the client may notice the deadline first.
func isOverdue(ctx context.Context) bool {
	deadline, limited := ctx.Deadline()
	return limited && time.Until(deadline) <= 0
}
