package readthrough

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"time"
	"unsafe"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/internal/cacheview"
	"github.com/ringfort/ringfort/client/internal/codec"
	"github.com/ringfort/ringfort/client/internal/readcache"
)

// memory is a cache's view of the client's cache. The first hit of an entry leaves its decoded value
// there, and later hits use that for as long as the client may serve the entry.
type memory[V any] struct {
	view  *cacheview.View // nil if the client has no cache
	owner readcache.Owner
	// handOut gives a caller its value from the kept one. If it is nil, every hit decodes.
	handOut func(V) V
	refused sync.Once // reports a refused lease
}

// answer is a decoded entry.
type answer[V any] struct {
	entry entry // without its bytes, which would outlive the client's charge for them
	value V
}

// newMemory refuses or reports a configuration that can never hit in memory.
func (c *CacheOf[K, V]) newMemory() (*memory[V], error) {
	m := &memory[V]{view: cacheview.Of(c.client), owner: readcache.NewOwner(), handOut: c.codec.Copier()}
	if c.cfg.Shared {
		m.handOut = func(value V) V { return value }
	}
	const neverHits = "readthrough: no read will hit in memory, because "
	switch {
	case m.view == nil && (c.cfg.MaxStale > 0 || c.cfg.Shared):
		return nil, fmt.Errorf("readthrough: %w: MaxStale and Shared need the client's memory: open it with WithCache", client.ErrInvalid)
	case m.view == nil || c.cfg.MaxStale > 0:
	case !m.view.Leases(c.cfg.Prefix):
		c.cfg.Logger.Warn(neverHits+"the client has no lease prefix that covers Prefix; add it to WithLeases, or set MaxStale",
			"prefix", c.cfg.Prefix)
	case c.cfg.TTLOf == nil && c.cfg.TTL+c.cfg.StaleIfError <= cacheview.LeaseMargin:
		c.cfg.Logger.Warn(neverHits+"the TTL is too short for a lease; raise it above the margin, or set MaxStale",
			"prefix", c.cfg.Prefix, "ttl", c.cfg.TTL, "margin", cacheview.LeaseMargin)
	}
	return m, nil
}

// reportRefusedLease warns once if only an operator can make the nodes grant leases.
func (c *CacheOf[K, V]) reportRefusedLease(r client.LeaseResult) {
	if r == client.LeaseDenied || r == client.LeaseTooManyPrefixes {
		c.memory.refused.Do(func() {
			c.cfg.Logger.Warn("readthrough: reads do not hit in memory, because a node refuses leases; "+
				"the user needs the lease permission, and all clients together may lease 16 prefixes", "prefix", c.cfg.Prefix, "reason", r)
		})
	}
}

// fromMemory answers a read without the client's request path, and counts the hit. The kind is kindValue,
// kindNotFound, or kindAbsent if the read has to take that path: also if ctx has ended, the cache is
// closed, or the entry has expired or needs a refresh.
func (c *CacheOf[K, V]) fromMemory(ctx context.Context, key string) (value V, found kind) {
	m := c.memory
	if m.view == nil || c.flights.closed() {
		return value, kindAbsent
	}
	// The key stays on the stack. A concatenation would allocate beyond 32 bytes.
	stored := append(make([]byte, 0, 128), c.cfg.Prefix...)
	stored = append(stored, key...)
	hit, ok := m.view.Peek(ctx, unsafe.String(unsafe.SliceData(stored), len(stored)), c.cfg.MaxStale)
	if !ok || !hit.Found {
		return value, kindAbsent
	}
	if kept, _ := hit.Decoded(m.owner).(*answer[V]); kept == nil {
		value, found = c.decodeHit(hit)
	} else if c.isFresh(&kept.entry) {
		value, found = m.valueOf(kept), kept.entry.kind
	}
	if found != kindAbsent {
		m.view.Cache.Count(hit)
		c.counters.memoryHits.Increment()
	}
	return value, found
}

// isFresh reports whether an entry answers a read with nothing else to do.
func (c *CacheOf[K, V]) isFresh(e *entry) bool {
	return e.isAnswer() && !c.isExpired(*e) && !c.needsRefresh(*e)
}

// decodeHit is fromMemory for an entry that has no kept value yet. It leaves errors to the request path.
func (c *CacheOf[K, V]) decodeHit(hit readcache.Hit) (value V, found kind) {
	m := c.memory
	item := client.Item{Value: hit.Value, Version: hit.Version}
	if hit.Expires != 0 {
		item.Expires = time.UnixMicro(int64(hit.Expires))
	}
	e, err := entryOf(&item, nil, c.codec.Shape())
	if err != nil || !c.isFresh(&e) {
		return value, kindAbsent
	}
	if e.kind == kindValue {
		decoded, err := c.codec.Decode(bytes.Clone(e.data)) // A decoder may keep or overwrite its argument.
		if err != nil {
			return value, kindAbsent
		}
		if m.handOut == nil {
			return decoded, kindValue
		}
		value = decoded
	}
	kept := &answer[V]{entry: e, value: value}
	kept.entry.data, kept.entry.other = nil, nil
	// What a value hides in unexported fields is taken to be as large as its encoding.
	size := int(unsafe.Sizeof(*kept)) + max(codec.SizeBehind(&kept.value), len(e.data))
	if m.view.Cache.Keep(hit, m.owner, kept, size) {
		value = m.valueOf(kept)
	}
	return value, e.kind
}

func (m *memory[V]) valueOf(kept *answer[V]) V {
	if kept.entry.kind != kindValue {
		return kept.value
	}
	return m.handOut(kept.value)
}

// traceHits reports the keys of one call that fromMemory has answered to the client's tracer, as one get.
func (c *CacheOf[K, V]) traceHits(ctx context.Context, keys int) {
	if keys > 0 {
		c.memory.view.TraceHits(ctx, keys, c.cfg.MaxStale == 0, nil)
	}
}
