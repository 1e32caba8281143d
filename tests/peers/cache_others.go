package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/clock"
)

// othersTables show what leases cost clients that do not use them.
func (b *cacheBench) othersTables(ctx context.Context) error {
	fleet := []*contender{b.plain, b.leased}
	fmt.Printf("\nKeys outside the leased prefix, without a cache. With leases, %d further clients hold a lease on every shard.\n\n", b.Clients)
	printHeader("load", "callers/clients", "system", "op/s", "op/s vs "+b.plain.name, "p99", "servers' CPU/op")
	for _, l := range b.Loads {
		rows, err := b.compare(ctx, fleet, l, job{shape: shape{slices.Max(b.Callers) * b.Clients, b.Clients}, measure: b.withHolders(b.measure)})
		if err != nil {
			return err
		}
		for _, r := range rows {
			r.print(fmt.Sprintf("%.0f", r.median(perSecond)), r.ratio(rows[0], perSecond), millis(r, p99), fmt.Sprintf("%.1f µs", r.median(serverCPU)))
		}
	}

	fmt.Print("\nThe longest gap between writes of one key when its shard's leader is killed. Election timeouts are random, so\n" +
		"the range of the rounds is in parentheses. Both keys of a row are in one shard and see the same elections.\n\n")
	printHeader("system", "outside the prefix", "inside the prefix")
	rows, err := b.compare(ctx, fleet, ownKeys("failover"), job{shape: shape{2, 1}, measure: b.withHolders(b.measureFailover)})
	for _, r := range rows {
		r.printAs([]string{r.System}, gapCell(r, named("outside_us")), gapCell(r, named("inside_us")))
	}
	return err
}

func gapCell(r row, of figure) string {
	if len(r.Rounds) == 0 {
		return "-"
	}
	var gaps []float64
	for _, round := range r.Rounds {
		gaps = append(gaps, of(round)/1e3)
	}
	return fmt.Sprintf("%.0f ms (%.0f to %.0f)", median(gaps), slices.Min(gaps), slices.Max(gaps))
}

// withHolders adds idle clients with leases on every shard to a measurement of the leased cluster.
func (b *cacheBench) withHolders(measure measurer) measurer {
	return func(ctx context.Context, c *contender, j job) (result, error) {
		if c == b.leased {
			for range b.Clients {
				holder, err := b.connect(ctx, c)
				if err != nil {
					return result{}, fmt.Errorf("connect a holder: %w", err)
				}
				defer holder.close()
			}
		}
		return measure(ctx, c, j)
	}
}

// measureFailover kills the leader of a shard under two writers, and then starts it again.
func (b *cacheBench) measureFailover(ctx context.Context, c *contender, _ job) (result, error) {
	r := c.system.(*ringfort)
	writer, err := r.connect(ctx)
	if err != nil {
		return result{}, err
	}
	defer writer.close()
	shards, err := r.shards(ctx)
	if err != nil {
		return result{}, err
	}
	keys := []string{shards[0].key("failover/"), shards[0].key(leasedPrefix + "failover/")}
	var killed time.Time
	traces, err := writeDuring(ctx, []port{{viaGo, keys, stallTimeout, writer.put}}, func(ctx context.Context) error {
		if err := clock.Sleep(ctx, b.Warmup); err != nil {
			return err
		}
		killed = time.Now()
		return r.cluster.Kill(ctx, shards[0].leader)
	})
	outside, inside := traces[0][0].stall(killed), traces[0][1].stall(killed)
	return result{Figures: map[string]float64{"outside_us": micros(outside), "inside_us": micros(inside)}}, errors.Join(err, r.revive(ctx))
}

// revive starts the nodes that were killed and waits until the cluster is whole.
func (r *ringfort) revive(ctx context.Context) error {
	if _, err := r.cluster.Up(ctx, local.Config{}); err != nil {
		return err
	}
	nodes, err := r.cluster.Processes()
	if err == nil {
		r.nodes = nodes
	}
	return err
}
