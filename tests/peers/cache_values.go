package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"
	"unsafe"

	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidisaside"

	"github.com/ringfort/ringfort/client/readthrough"
	"github.com/ringfort/ringfort/internal/testing/samples"
)

// valuesTable compares the hits in memory of package readthrough and rueidisaside, with the same JSON.
func (b *cacheBench) valuesTable(ctx context.Context) error {
	fmt.Print("\nHits in memory of one key through a read-through cache, from one caller. The values are JSON.\n\n")
	printHeader("value", "system", "time per get", "allocations per get", "gets/s vs the last system")
	if err := compareHits(ctx, b, "flat", samples.Flat()); err != nil {
		return err
	}
	return compareHits(ctx, b, "nested", samples.Nested())
}

func compareHits[V any](ctx context.Context, b *cacheBench, name string, value V) error {
	encoded, err := json.Marshal(value)
	if err != nil {
		return err
	}
	shared := b.leased.renamed("readthrough with Shared")
	fleet := []*contender{shared, b.leased.renamed("readthrough")}
	for _, redis := range b.fleet[2:] {
		fleet = append(fleet, redis.renamed("rueidisaside"))
	}
	measure := func(ctx context.Context, c *contender, j job) (result, error) {
		if r, ok := c.system.(*redisCluster); ok {
			return measureAsideHits(ctx, b, r, j, name, value)
		}
		return measureReadThroughHits(ctx, b, j, name, value, c == shared)
	}
	rows, err := b.compare(ctx, fleet, ownKeys(name+" value"), job{shape: shape{1, 1}, measure: measure})
	for _, r := range rows {
		r.printAs([]string{fmt.Sprintf("%s, %d bytes", name, len(encoded)), r.System}, fmt.Sprintf("%.3f µs", r.median(named("get_us"))),
			fmt.Sprintf("%.2f", r.median(named("allocations"))), r.ratio(rows[len(rows)-1], perSecond))
	}
	return err
}

func (c *contender) renamed(name string) *contender {
	other := *c
	other.name = name
	return &other
}

func measureReadThroughHits[V any](ctx context.Context, b *cacheBench, j job, key string, value V, shared bool) (result, error) {
	c, err := b.leased.system.(*ringfort).openHolder(ctx)
	if err != nil {
		return result{}, err
	}
	defer c.Close()
	cache, err := readthrough.New(c, readthrough.Config[V]{
		Prefix: leasedPrefix + "values/", TTL: time.Hour, Shared: shared,
		Load: func(context.Context, string) (V, error) { return value, nil },
	})
	if err != nil {
		return result{}, err
	}
	defer cache.Close()
	return b.measureGets(ctx, j, func(ctx context.Context) error {
		_, err := cache.Get(ctx, key)
		return err
	})
}

func measureAsideHits[V any](ctx context.Context, b *cacheBench, r *redisCluster, j job, key string, value V) (result, error) {
	aside, err := rueidisaside.NewClient(rueidisaside.ClientOption{
		ClientOption: rueidis.ClientOption{InitAddress: r.addresses, TLSConfig: r.tls.client()},
	})
	if err != nil {
		return result{}, err
	}
	defer aside.Close()
	encode := func(v *V) (string, error) {
		data, err := json.Marshal(v)
		return string(data), err
	}
	decode := func(text string) (*V, error) {
		v := new(V)
		return v, json.Unmarshal(unsafe.Slice(unsafe.StringData(text), len(text)), v) // A copy would slow the peer down.
	}
	typed := rueidisaside.NewTypedCacheAsideClient(aside, encode, decode)
	load := func(context.Context, string) (*V, error) { return &value, nil }
	return b.measureGets(ctx, j, func(ctx context.Context) error {
		_, err := typed.Get(ctx, time.Hour, key, load)
		return err
	})
}

// measureGets is measureReads for the libraries that do not say which calls were hits.
func (b *cacheBench) measureGets(ctx context.Context, j job, get func(context.Context) error) (result, error) {
	r, err := b.measureReads(ctx, j, func(ctx context.Context) (bool, error) { return false, get(ctx) })
	delete(r.Figures, "hit_rate")
	return r, err
}
