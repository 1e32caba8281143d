package client

import (
	"context"
	"sync"

	"github.com/ringfort/ringfort/client/internal/cacheview"
	"github.com/ringfort/ringfort/client/internal/readcache"
)

// A read that the cache can answer completely needs no driver. Whatever is not a plain hit, such as an
// invalid option or an ended context, is left to the general path, which reports it.

func init() {
	cacheview.Of = func(client any) *cacheview.View { return client.(*Client).cacheView() }
}

func (c *Client) cacheView() *cacheview.View {
	if c.cache == nil {
		return nil
	}
	v := &cacheview.View{Cache: c.cache, Closed: &c.closed, TraceHits: c.traceHits}
	if c.leases != nil {
		v.Policy = c.leases.policy
	}
	return v
}

// noOptions is never written. spareParams saves a hit with options an allocation.
var (
	noOptions   params
	spareParams = sync.Pool{New: func() any { return new(params) }}
)

// getFromMemory sets item and returns true if a Get is a hit. err is then nil or ErrNotFound.
func (c *Client) getFromMemory(ctx context.Context, key string, opts []ReadOption, item *Item) (ok bool, err error) {
	p := &noOptions
	if len(opts) > 0 {
		p = spareParams.Get().(*params)
		defer func() {
			*p = params{}
			spareParams.Put(p)
		}()
		for _, opt := range opts {
			opt.read(p)
		}
	}
	if !c.mayHit(ctx, p) {
		return false, nil
	}
	hit, ok := c.peek(key, p)
	if !ok {
		return false, nil
	}
	c.cache.Count(hit)
	err = c.cachedItem(item, key, p, hit)
	c.traceHits(ctx, 1, hit.Leased, err)
	return true, err
}

// getManyFromMemory returns nil unless all keys of a GetMany are hits.
func (c *Client) getManyFromMemory(ctx context.Context, keys []string, p *params) []GetResult {
	if len(keys) == 0 || !c.mayHit(ctx, p) {
		return nil
	}
	hits := make([]readcache.Hit, 0, 16)
	for _, key := range keys {
		hit, ok := c.peek(key, p)
		if !ok {
			return nil
		}
		hits = append(hits, hit)
	}
	if !p.isPiecewise() {
		// The keys show one moment if the others were still unchanged when the last one was read.
		for i, key := range keys[:len(keys)-1] {
			if !c.cache.IsLeasedAt(key, hits[i].ShardVersion) {
				return nil
			}
		}
	}
	results := make([]GetResult, len(keys))
	for i, hit := range hits {
		c.cache.Count(hit)
		results[i].Err = c.cachedItem(&results[i].Item, keys[i], p, hit)
	}
	c.traceHits(ctx, len(keys), hits[0].Leased, nil)
	return results
}

// mayHit reports whether a read is valid and may use the cache. It does not wait.
func (c *Client) mayHit(ctx context.Context, p *params) bool {
	if !c.useCache(ctx, p) || p.used != 0 && p.check(verbGet) != "" {
		return false
	}
	return !p.clusterBound() || c.topology.cluster() != "" && c.checkCluster(ctx, p) == nil
}

func (c *Client) peek(key string, p *params) (readcache.Hit, bool) {
	q := readcache.Query{Level: p.level, MaxAge: c.maxCachedAge(p)}
	if p.hasMinVersions() {
		q.MinVersion = p.minVersionAt(slotOf(key))
	}
	return c.cache.Peek(key, &q)
}

// traceHits reports a read whose keys were all in memory.
func (c *Client) traceHits(ctx context.Context, keys int, leased bool, err error) {
	if c.cfg.tracer == nil {
		return
	}
	_, t := c.trace(ctx, verbGet, keys)
	t.info.Cached = keys
	if leased {
		t.info.Leased, t.info.Lease = keys, LeaseGranted
	}
	t.finish(err)
}
