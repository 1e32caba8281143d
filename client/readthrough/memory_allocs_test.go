//go:build !race

package readthrough_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client/readthrough"
	"github.com/ringfort/ringfort/internal/testing/samples"
)

func wantNoAllocations[V any](t *testing.T, cfg readthrough.Config[V], value func() V, key string) {
	t.Helper()
	ctx, cache := t.Context(), cacheOfValue(t, leasingClient(t), cfg, value)
	hitOf(t, cache, key)
	before := cache.Stats().MemoryHits
	if n := testing.AllocsPerRun(100, func() { _, _ = cache.Get(ctx, key) }); n != 0 || cache.Stats().MemoryHits-before != 101 {
		t.Errorf("%v allocations per get, with %d hits", n, cache.Stats().MemoryHits-before)
	}
}

func TestAHitAllocatesNothingUnlessItsValueNeedsADeepCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const uuid = "123e4567-e89b-12d3-a456-426614174000"
		wantNoAllocations(t, readthrough.Config[samples.User]{}, samples.Flat, uuid)
		wantNoAllocations(t, readthrough.Config[samples.User]{MaxStale: time.Minute, RefreshBefore: time.Minute}, samples.Flat, uuid)
		wantNoAllocations(t, readthrough.Config[samples.Order]{Shared: true}, samples.Nested, uuid)
		wantNoAllocations(t, readthrough.Config[samples.Order]{}, samples.Nested, "missing")
	})
}
