package readthrough

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// batchWindow is how long a miss waits for those of other callers. It is about one write to a cluster.
const batchWindow = 2 * time.Millisecond

// batcher gathers the misses of concurrent callers into one call of LoadMany.
type batcher struct {
	callers atomic.Int64 // whose keys were not in memory, and who have not returned

	mu   sync.Mutex
	open *openBatch
}

type openBatch struct {
	flights []*flight
	full    chan struct{}
}

// mayBatch reports whether a caller's only missing key should wait for others, unless Load takes the single
// keys. A nested load and one with its caller's values cannot share a context, and a caller who is alone has
// nobody to wait for.
func (c *CacheOf[K, V]) mayBatch(ctx context.Context, key string) bool {
	return c.cfg.Load == nil && c.cfg.MaxBatch > 1 && c.cfg.LoadContext == nil &&
		callOf(ctx) == nil && c.batcher.callers.Load() > 1 && !c.suspects.has(key)
}

// launchInBatch fills a flight together with those that arrive within the window.
func (c *CacheOf[K, V]) launchInBatch(ctx context.Context, f *flight) {
	b, first := c.batcher.add(f, c.cfg.MaxBatch)
	if !first {
		return
	}
	started := c.flights.start(ctx, func(ctx context.Context) {
		select {
		case <-b.full:
		case <-time.After(batchWindow):
		}
		c.fill(ctx, c.batcher.take(b))
	})
	if !started {
		c.flights.launch(ctx, c.batcher.take(b), c.fill) // which fails them
	}
}

func (b *batcher) add(f *flight, limit int) (batch *openBatch, first bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if first = b.open == nil; first {
		b.open = &openBatch{full: make(chan struct{})}
	}
	batch = b.open
	batch.flights = append(batch.flights, f)
	if len(batch.flights) == limit {
		close(batch.full)
		b.open = nil
	}
	return batch, first
}

func (b *batcher) take(batch *openBatch) []*flight {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.open == batch {
		b.open = nil
	}
	return batch.flights
}
