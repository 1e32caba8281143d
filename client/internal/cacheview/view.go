package cacheview

import (
	"context"
	"sync/atomic"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client/internal/leasing"
	"github.com/ringfort/ringfort/client/internal/readcache"
)

// LeaseMargin is how long before its expiration a key loses its lease.
const LeaseMargin = wire.LeaseExpiryMargin

// Of returns the view of a *client.Client, or nil if that has no cache. Package client sets it.
var Of func(client any) *View

// View is the cache of one client. It is safe for concurrent use.
type View struct {
	Cache  *readcache.Cache
	Policy *leasing.Policy // nil without leases
	Closed *atomic.Bool
	// TraceHits reports a read of so many keys from memory to the client's tracer, if there is one.
	TraceHits func(ctx context.Context, keys int, leased bool, err error)
}

// Leases reports whether the client's lease prefixes cover all keys with a prefix.
func (v *View) Leases(prefix string) bool { return v.Policy != nil && v.Policy.Of(prefix) != nil }

// Peek returns the state that a Get of the client would find in memory. That Get is linearizable if
// maxStale is 0. The caller counts and traces the hit if it uses it.
func (v *View) Peek(ctx context.Context, key string, maxStale time.Duration) (readcache.Hit, bool) {
	if ctx.Err() != nil || v.Closed.Load() {
		return readcache.Hit{}, false
	}
	q := readcache.Query{Level: kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE}
	if maxStale > 0 {
		q = readcache.Query{Level: kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE, MaxAge: maxStale}
	}
	return v.Cache.Peek(key, &q)
}
