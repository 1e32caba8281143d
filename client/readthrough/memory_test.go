package readthrough_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/client/readthrough"
	"github.com/ringfort/ringfort/internal/testing/samples"
)

// leasingClient belongs to a new server with one shard.
func leasingClient(t *testing.T, opts ...client.Option) *client.Client {
	return kvtest.NewServer(t, kvtest.WithShards(1)).Client(append(opts, client.WithCache(1<<20), client.WithLeases(prefix))...)
}

// cacheOfValue returns a cache whose origin has a new result of value under every key but "missing".
func cacheOfValue[V any](t *testing.T, c *client.Client, cfg readthrough.Config[V], value func() V) *readthrough.Cache[V] {
	t.Helper()
	cfg.Prefix = prefix
	cfg.TTL, cfg.NotFoundTTL = time.Hour, time.Hour
	cfg.Load = func(_ context.Context, key string) (none V, err error) {
		if key == "missing" {
			return none, readthrough.ErrNotFound
		}
		return value(), nil
	}
	cache, err := readthrough.New(c, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cache.Close)
	return cache
}

// hitOf reads a key until the client's memory answers, and returns that answer.
func hitOf[V any](t *testing.T, cache *readthrough.Cache[V], key string) (value V) {
	t.Helper()
	before := cache.Stats().MemoryHits
	for range 5 {
		value, err := cache.Get(t.Context(), key)
		if errors.Is(err, readthrough.ErrNotFound) != (key == "missing") || err != nil && key != "missing" {
			t.Fatalf("get %q: %v", key, err)
		}
		synctest.Wait()
		if cache.Stats().MemoryHits > before {
			return value
		}
	}
	t.Fatalf("%q is never a hit in memory", key)
	return value
}

func TestCallersMayModifyTheirHits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		orders := cacheOfValue(t, leasingClient(t), readthrough.Config[samples.Order]{}, samples.Nested)
		same := func(data []byte) ([]byte, error) { return data, nil }
		raw := cacheOfValue(t, leasingClient(t), readthrough.Config[[]byte]{Encode: same, Decode: same}, func() []byte { return []byte("raw") })
		for i := range 3 {
			order, data := hitOf(t, orders, "k"), hitOf(t, raw, "k")
			if !reflect.DeepEqual(order, samples.Nested()) || string(data) != "raw" {
				t.Fatalf("hit %d returns %q and %+v", i, data, order)
			}
			order.Customer.Name = "changed"
			order.Lines[0].Tags[0] = "changed"
			clear(order.Labels)
			clear(data)
		}
	})
}

func TestASharedValueIsDecodedOnceForEachWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, price := leasingClient(t), 1
		cache := cacheOfValue(t, c, readthrough.Config[*int]{Shared: true}, func() *int { return new(price) })
		first := hitOf(t, cache, "k")
		if hitOf(t, cache, "k") != first {
			t.Error("two hits do not share their value")
		}
		time.Sleep(time.Minute) // The idle lease is returned.
		before := cache.Stats().ClusterHits
		if hitOf(t, cache, "k") != first || cache.Stats().ClusterHits == before {
			t.Errorf("the value does not survive a new lease, or none was needed: %+v", cache.Stats())
		}
		price = 2
		if err := cache.Invalidate(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
		if got, err := cache.Get(t.Context(), "k"); err != nil || *got != 2 || *hitOf(t, cache, "k") != 2 {
			t.Errorf("the old value outlives its invalidation: %v", err)
		}
	})
}

func TestRT12_CachesOfOneClientKeepTheirOwnValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := leasingClient(t)
		// The types are the same, so only the owner tells the kept values apart.
		one := cacheOfValue(t, c, readthrough.Config[int]{Version: "1", Shared: true}, func() int { return 1 })
		two := cacheOfValue(t, c, readthrough.Config[int]{Version: "2"}, func() int { return 2 })
		for range 3 {
			if a, b := hitOf(t, one, "k"), hitOf(t, two, "k"); a != 1 || b != 2 {
				t.Fatalf("the versions 1 and 2 get %d and %d", a, b)
			}
		}
	})
}

func TestKeptValuesAreChargedToTheClientsCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const numbers = 10_000 // of two bytes in JSON, and of eight in memory
		c := leasingClient(t)
		cache := cacheOfValue(t, c, readthrough.Config[[]int64]{Shared: true}, func() []int64 { return make([]int64, numbers) })
		hitOf(t, cache, "k")
		if got := c.Stats().CacheBytes; got < 10*numbers {
			t.Errorf("one value is charged with %d bytes", got)
		}
		for i := range 20 {
			hitOf(t, cache, fmt.Sprint(i))
		}
		if got := c.Stats(); got.CacheBytes > 1<<20 || got.CacheEvicted == 0 {
			t.Errorf("the cache has %d bytes after %d evictions", got.CacheBytes, got.CacheEvicted)
		}
	})
}

func TestConcurrentHitsNeverReturnAnInvalidatedValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var origin, invalidated int
		read := func(n *int) int {
			mu.Lock()
			defer mu.Unlock()
			return *n
		}
		slowly := func(data []byte) (n int, err error) { // so that writes overtake decodings
			time.Sleep(3 * time.Millisecond)
			err = json.Unmarshal(data, &n)
			return n, err
		}
		cfg := readthrough.Config[int]{Shared: true, Encode: func(n int) ([]byte, error) { return json.Marshal(n) }, Decode: slowly}
		cache := cacheOfValue(t, leasingClient(t), cfg, func() int { return read(&origin) })
		const writes = 50
		var readers sync.WaitGroup
		for i := range 4 {
			readers.Go(func() {
				for floor := 0; floor < writes; floor = read(&invalidated) {
					if got, err := cache.Get(t.Context(), "k"); err != nil || got < floor {
						t.Errorf("got %d, %v after the invalidation of all below %d", got, err, floor)
					}
					time.Sleep(time.Duration(i+1) * time.Millisecond)
				}
			})
		}
		for i := 1; i <= writes; i++ {
			time.Sleep(time.Duration(i) * time.Millisecond)
			mu.Lock()
			origin = i
			mu.Unlock()
			if err := cache.Invalidate(t.Context(), "k"); err != nil {
				t.Error(err)
			}
			mu.Lock()
			invalidated = i
			mu.Unlock()
		}
		readers.Wait()
		if cache.Stats().MemoryHits == 0 {
			t.Error("there were no hits to check")
		}
	})
}

// tracedCalls is a tracer that keeps all calls.
type tracedCalls struct {
	sync.Mutex
	calls []client.CallInfo
}

func (*tracedCalls) TraceStart(ctx context.Context, _ client.CallInfo) context.Context { return ctx }

func (l *tracedCalls) TraceEnd(_ context.Context, call client.CallInfo) {
	l.Lock()
	defer l.Unlock()
	l.calls = append(l.calls, call)
}

func TestHitsInMemoryAreTracedCountedAndRefusedLikeOtherReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		traced, ctx := new(tracedCalls), t.Context()
		c := leasingClient(t, client.WithTracer(traced))
		cache := cacheOfValue(t, c, readthrough.Config[samples.User]{}, samples.Flat)
		stale := cacheOfValue(t, c, readthrough.Config[samples.User]{MaxStale: time.Minute}, samples.Flat)
		keys := []string{"a", "b", "missing"}
		for _, key := range keys {
			hitOf(t, cache, key)
		}
		traced.calls = nil
		own, clients := cache.Stats().MemoryHits, c.Stats().CacheHits
		hitOf(t, cache, "a")
		if values, err := cache.GetMany(ctx, keys); err != nil || len(values) != 2 {
			t.Fatal(values, err)
		}
		hitOf(t, stale, "a")
		want := []client.CallInfo{
			{Op: "get", Keys: 1, Cached: 1, Leased: 1, Lease: client.LeaseGranted},
			{Op: "get", Keys: 3, Cached: 3, Leased: 3, Lease: client.LeaseGranted},
			{Op: "get", Keys: 1, Cached: 1},
		}
		if !reflect.DeepEqual(traced.calls, want) || cache.Stats().MemoryHits-own != 4 || c.Stats().CacheHits-clients != 5 {
			t.Errorf("traced %+v, and counted %d and %d hits", traced.calls, cache.Stats().MemoryHits-own, c.Stats().CacheHits-clients)
		}

		canceled, cancel := context.WithCancel(ctx)
		cancel()
		if _, err := cache.Get(canceled, "a"); !errors.Is(err, context.Canceled) {
			t.Errorf("with a canceled context: %v", err)
		}
		cache.Close()
		if _, err := cache.Get(ctx, "a"); !errors.Is(err, readthrough.ErrClosed) {
			t.Errorf("with a closed cache: %v", err)
		}
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := stale.Get(ctx, "a"); !errors.Is(err, client.ErrClosed) {
			t.Errorf("with a closed client: %v", err)
		}
	})
}

func TestAConfigurationThatNeverHitsInMemoryIsRefusedOrReported(t *testing.T) {
	type config = readthrough.Config[string]
	server, cached := kvtest.NewServer(t), client.WithCache(1<<20)
	plain, unleased := server.Client(), server.Client(cached)
	leased := server.Client(cached, client.WithLeases("cache/", "part/of/"))
	for name, test := range map[string]struct {
		client           *client.Client
		cfg              config
		refusal, warning string
	}{
		"no cache":               {client: plain, cfg: config{Prefix: "cache/", TTL: time.Second}},
		"MaxStale without cache": {client: plain, cfg: config{Prefix: "cache/", TTL: time.Hour, MaxStale: time.Second}, refusal: "WithCache"},
		"Shared without cache":   {client: plain, cfg: config{Prefix: "cache/", TTL: time.Hour, Shared: true}, refusal: "WithCache"},
		"no leases":              {client: unleased, cfg: config{Prefix: "cache/", TTL: time.Hour}, warning: "WithLeases"},
		"MaxStale":               {client: unleased, cfg: config{Prefix: "cache/", TTL: time.Second, MaxStale: time.Second}},
		"leased":                 {client: leased, cfg: config{Prefix: "cache/users/", TTL: time.Hour}},
		"another prefix":         {client: leased, cfg: config{Prefix: "users/", TTL: time.Hour}, warning: "WithLeases"},
		"a longer prefix":        {client: leased, cfg: config{Prefix: "part/", TTL: time.Hour}, warning: "WithLeases"},
		"a short TTL":            {client: leased, cfg: config{Prefix: "cache/", TTL: 2 * time.Second}, warning: "too short"},
		"a retained short TTL":   {client: leased, cfg: config{Prefix: "cache/", TTL: 2 * time.Second, StaleIfError: time.Hour}},
	} {
		var log strings.Builder
		test.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		test.cfg.Load = func(context.Context, string) (string, error) { return "", nil }
		cache, err := readthrough.New(test.client, test.cfg)
		if err == nil {
			cache.Close()
		}
		if errors.Is(err, client.ErrInvalid) != (test.refusal != "") || !strings.Contains(fmt.Sprint(err), test.refusal) {
			t.Errorf("%s: New returns %v", name, err)
		}
		if (log.Len() > 0) != (test.warning != "") || !strings.Contains(log.String(), test.warning) {
			t.Errorf("%s: New logs %q", name, log.String())
		}
	}
}
