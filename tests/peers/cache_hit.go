package main

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"time"
)

func (b *cacheBench) hitTable(ctx context.Context) error {
	fmt.Print("\nGets of one key. Allocations are those of the whole process. A Ringfort hit copies the value; rueidis shares it.\n\n")
	printHeader("callers/clients", "system", "gets/s", "time per get", "allocations per get", "hit rate", "gets/s vs "+b.plain.name)
	for _, callers := range slices.Compact([]int{1, runtime.GOMAXPROCS(0)}) {
		rows, err := b.compare(ctx, b.fleet, ownKeys("hit"), job{shape: shape{callers, 1}, measure: b.measureHits})
		if err != nil {
			return err
		}
		for _, r := range rows {
			r.printAs([]string{r.Shape, r.System}, fmt.Sprintf("%.0f", r.median(perSecond)), fmt.Sprintf("%.3f µs", r.median(named("get_us"))),
				fmt.Sprintf("%.2f", r.median(named("allocations"))), percent(r.median(named("hit_rate"))), r.ratio(rows[0], perSecond))
		}
	}
	return nil
}

func (b *cacheBench) measureHits(ctx context.Context, c *contender, j job) (result, error) {
	s, err := b.connect(ctx, c)
	if err != nil {
		return result{}, fmt.Errorf("connect: %w", err)
	}
	defer s.close()
	return b.measureReads(ctx, j, func(ctx context.Context) (bool, error) {
		_, hit, err := s.read(ctx, b.names[0])
		return hit, err
	})
}

func (b *cacheBench) measureReads(ctx context.Context, j job, read func(context.Context) (hit bool, err error)) (result, error) {
	loop := func(ctx context.Context, _ int, stop *atomic.Bool) (t tally, err error) {
		for hit := false; err == nil && !stop.Load(); t.reads++ {
			hit, err = read(ctx)
			if hit {
				t.hits++
			}
		}
		return t, err
	}
	if _, _, err := runFor(ctx, b.Warmup, j.shape.callers, loop); err != nil {
		return result{}, fmt.Errorf("warm up: %w", err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	t, elapsed, err := runFor(ctx, b.Duration, j.shape.callers, loop)
	runtime.ReadMemStats(&after)
	if err != nil {
		return result{}, err
	}
	n := float64(max(t.reads, 1))
	return result{Operations: t.reads, PerSecond: float64(t.reads) / elapsed.Seconds(), Figures: map[string]float64{
		"get_us":      micros(elapsed*time.Duration(j.shape.callers)) / n,
		"allocations": float64(after.Mallocs-before.Mallocs) / n,
		"hit_rate":    float64(t.hits) / n,
	}}, nil
}

func percent(share float64) string { return fmt.Sprintf("%.1f %%", 100*share) }
