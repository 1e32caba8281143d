package readthrough

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/internal/clienterr"
)

// outageDivisor shortens ClusterTimeout while some shards are down. Each read is then delayed little, while
// the shards that still work go on protecting the origin.
const outageDivisor = 10

const noRoom = "the cluster has no room for the key, so every process loads it for itself"

var errClusterDown = fmt.Errorf("%w: no shard has answered within ClusterTimeout", client.ErrUnavailable)

// outage is the state of LoadIfUnavailable.
type outage struct {
	probing, confirmed atomic.Bool
	sampling           atomic.Bool
	lastAnswer         atomic.Pointer[time.Time] // of any shard
}

func (c *CacheOf[K, V]) readOptions() []client.ReadOption {
	if c.outage.confirmed.Load() {
		return c.outageRead
	}
	return c.usualRead
}

func (o *outage) noteAnswer() { o.lastAnswer.Store(new(time.Now())) }

// skipsCluster reports whether a read should not even try the cluster. Its key is then tried in the
// background, one at a time, to find out whether some shard works.
func (c *CacheOf[K, V]) skipsCluster(key string) bool {
	if !c.outage.confirmed.Load() {
		return false
	}
	if last := c.outage.lastAnswer.Load(); last != nil && time.Since(*last) < c.cfg.ClusterTimeout {
		return false
	}
	if c.outage.sampling.CompareAndSwap(false, true) {
		c.flights.start(context.Background(), func(ctx context.Context) {
			defer c.outage.sampling.Store(false)
			if c.answers(ctx, key, c.cfg.ClusterTimeout/outageDivisor) {
				c.outage.noteAnswer()
			}
		})
	}
	return true
}

// answers reports whether the shard of a key answers in time.
func (c *CacheOf[K, V]) answers(ctx context.Context, key string, timeout time.Duration) bool {
	_, err := c.client.Get(ctx, c.cfg.Prefix+key, client.KeysOnly(), client.ReadTimeout(timeout))
	return !clienterr.IsOutage(err)
}

func (c *CacheOf[K, V]) mayFallBack(err error) bool {
	return c.cfg.LoadIfUnavailable && clienterr.IsOutage(err)
}

// probe keeps reading a key whose read has failed, with the full timeout. The outage lasts until that works.
func (c *CacheOf[K, V]) probe(key string, confirmed bool) {
	if !c.outage.probing.CompareAndSwap(false, true) {
		return
	}
	c.outage.confirmed.Store(confirmed)
	c.flights.start(context.Background(), func(ctx context.Context) {
		defer c.outage.probing.Store(false)
		for {
			down := !c.answers(ctx, key, c.cfg.ClusterTimeout)
			c.outage.confirmed.Store(down)
			if !down || !pause(ctx, pollEvery) {
				return
			}
		}
	})
}

// fallBack returns the work of flights that do without the cluster.
func (c *CacheOf[K, V]) fallBack(cause error) work {
	return func(ctx context.Context, batch []*flight) {
		c.counters.fallbacks.Add(1)
		c.warn("the cluster is unavailable, so the loader is called directly", batch[0].key, cause)
		c.loadUnclaimed(ctx, batch)
	}
}

// failOrFallBack finishes flights that have seen an error of the cluster.
func (c *CacheOf[K, V]) failOrFallBack(ctx context.Context, batch []*flight) {
	var unavailable, full []*flight
	for _, f := range batch {
		switch {
		case clienterr.ClassOf(f.seen.err) == clienterr.Full:
			c.warn(noRoom, f.key, f.seen.err)
			full = append(full, f)
		case c.mayFallBack(f.seen.err):
			unavailable = append(unavailable, f)
		default:
			c.flights.finish(f, c.flights.failure(f.seen.err))
		}
	}
	var branches branches
	defer branches.Wait()
	branches.start(ctx, full, c.loadUnclaimed)
	if len(unavailable) > 0 {
		c.fallBack(unavailable[0].seen.err)(ctx, unavailable)
	}
}

// isOverdue does not ask ctx.Err, because the client may notice the deadline first.
func isOverdue(ctx context.Context) bool {
	deadline, limited := ctx.Deadline()
	return limited && time.Until(deadline) <= 0
}
