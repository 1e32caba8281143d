package readthrough

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
)

// lookup is one caller's read of one key.
type lookup struct {
	key      string
	typedKey any
	entry
	err            error
	atOrigin       bool // as in the last flight that it has waited for
	sharedFailures int  // how many of those flights have failed together with the keys of other callers
}

func (l *lookup) isAbsent() bool { return l.err == nil && l.kind == kindAbsent }

// lookUp gives each lookup an answer or a final error.
func (c *CacheOf[K, V]) lookUp(ctx context.Context, lookups []*lookup) {
	var valid []*lookup
	for _, l := range lookups {
		if c.flights.closed() {
			l.err = ErrClosed
		} else if l.err = checkKey(l.key); l.err == nil {
			valid = append(valid, l)
		}
	}
	if len(valid) == 0 {
		return
	}
	c.batcher.callers.Add(1)
	defer c.batcher.callers.Add(-1)
	began := time.Now()
	for i, r := range c.readFirst(ctx, valid) {
		l := valid[i]
		l.entry, l.err = entryOf(&r.Item, r.Err, c.codec.Shape())
		c.countRead(l, r.Item.Served.By)
		c.reportRefusedLease(r.Item.Served.Lease)
	}
	if !slices.ContainsFunc(valid, func(l *lookup) bool { return l.err != nil }) && slices.ContainsFunc(valid, (*lookup).isAbsent) {
		c.missTime.Store(int64(time.Since(began)))
	}
	c.resolve(ctx, valid)
}

// readFirst reads keys at the level that the configuration allows.
func (c *CacheOf[K, V]) readFirst(ctx context.Context, lookups []*lookup) []client.GetResult {
	if c.skipsCluster(lookups[0].key) {
		return slices.Repeat([]client.GetResult{{Err: errClusterDown}}, len(lookups))
	}
	if len(lookups) == 1 { // Unlike GetMany, Get shares one request among concurrent callers.
		item, err := c.client.Get(ctx, c.cfg.Prefix+lookups[0].key, c.readOptions()...)
		return []client.GetResult{{Item: item, Err: err}}
	}
	stored := make([]string, len(lookups))
	for i, l := range lookups {
		stored[i] = c.cfg.Prefix + l.key
	}
	results, _ := c.client.GetMany(ctx, stored, c.readOptions()...) // each has its error
	return results
}

func (c *CacheOf[K, V]) countRead(l *lookup, by client.ServedBy) {
	inMemory := by == client.ServedByCache || by == client.ServedByLease
	if c.cfg.LoadIfUnavailable && l.err == nil && !inMemory {
		c.outage.noteAnswer()
	}
	switch {
	case !c.mayServe(l.entry):
		c.counters.misses.Add(1)
	case inMemory:
		c.counters.memoryHits.Increment()
	default:
		c.counters.clusterHits.Add(1)
	}
	if l.kind == kindMismatch {
		c.counters.mismatches.Add(1)
	}
}

// resolve replaces the results of a caller's first reads with answers or final errors.
func (c *CacheOf[K, V]) resolve(ctx context.Context, lookups []*lookup) {
	var missing, expired, unavailable []*lookup
	for _, l := range lookups {
		switch {
		case c.mayServe(l.entry) && (c.cfg.MaxStale == 0 || !c.isExpired(l.entry)): // RT6 needs a linearizable read
		case c.isUsableIfError(l.entry):
			expired = append(expired, l)
		case l.err == nil:
			missing = append(missing, l)
		case c.mayFallBack(l.err) && isOverdue(ctx): // the cause may be the caller's own deadline
			c.probe(l.key, false)
			l.err = fmt.Errorf("%w; no time was left for the loader, so consider a shorter ClusterTimeout", l.err)
		case c.mayFallBack(l.err):
			c.probe(l.key, true)
			unavailable = append(unavailable, l)
		}
	}
	if outer := callOf(ctx); outer != nil && len(missing)+len(expired)+len(unavailable) > 0 {
		outer.permit.lend()
		defer outer.permit.takeBack(ctx)
	}
	var others sync.WaitGroup
	if len(expired) > 0 {
		others.Go(func() { c.reloadOrServeStale(ctx, expired) })
	}
	if len(unavailable) > 0 {
		others.Go(func() { c.share(ctx, unavailable, unavailable[0].err) })
	}
	c.share(ctx, missing, nil)
	others.Wait()

	var due []*lookup
	for _, l := range lookups {
		if c.cfg.StaleIfError > 0 && c.isExpired(l.entry) {
			c.counters.stale.Add(1)
		}
		if l.version != 0 && c.needsRefresh(l.entry) {
			due = append(due, l)
		}
	}
	c.startRefresh(ctx, due)
}
