package readthrough_test

import (
	"context"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/client/readthrough"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/testing/samples"
)

// BenchmarkHit reads one key from memory, with the machine's real clocks. To compare two versions, copy
// this file and package samples into the other one.
func BenchmarkHit(b *testing.B) {
	get := func(opts ...client.ReadOption) func(*testing.B) {
		return func(b *testing.B) {
			c, ctx := openMeasuredClient(b), b.Context()
			if _, err := c.Put(ctx, "cache/key", make([]byte, 256)); err != nil {
				b.Fatal(err)
			}
			measureHits(b, c, func() error {
				_, err := c.Get(ctx, "cache/key", opts...)
				return err
			})
		}
	}
	b.Run("get", get())
	b.Run("get-stale", get(client.BoundedStale(time.Minute)))
	b.Run("flat", readThrough(samples.Flat(), 0))
	b.Run("flat-stale", readThrough(samples.Flat(), time.Minute))
	b.Run("nested", readThrough(samples.Nested(), 0))
}

func openMeasuredClient(b *testing.B) *client.Client {
	return kvtest.NewServer(b).Client(client.WithCache(1<<20), client.WithLeases("cache/"), client.WithClock(clock.NewSystem()))
}

func readThrough[V any](value V, maxStale time.Duration) func(*testing.B) {
	return func(b *testing.B) {
		c, ctx := openMeasuredClient(b), b.Context()
		cache, err := readthrough.New(c, readthrough.Config[V]{
			Prefix: "cache/values/", TTL: time.Hour, MaxStale: maxStale,
			Load: func(context.Context, string) (V, error) { return value, nil },
		})
		if err != nil {
			b.Fatal(err)
		}
		defer cache.Close()
		measureHits(b, c, func() error {
			_, err := cache.Get(ctx, "123e4567-e89b-12d3-a456-426614174000")
			return err
		})
	}
}

func measureHits(b *testing.B, c *client.Client, get func() error) {
	before := c.Stats().CacheHits
	b.ReportAllocs()
	for b.Loop() {
		if err := get(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(c.Stats().CacheHits-before)/float64(b.N), "hits/op")
}
