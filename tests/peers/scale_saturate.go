package main

import (
	"context"
	"fmt"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/workload"
)

const layoutInterval = 5 * time.Second

// saturateAll runs the first load on all Ringfort clusters at once, so that they can adapt to it.
func (b *scaleBench) saturateAll(ctx context.Context, fleet []*contender) error {
	if b.Saturate == 0 {
		return nil
	}
	defer fmt.Println()
	fleet = b.requests[0].narrow(fleet)
	return each(ctx, len(fleet), func(ctx context.Context, i int) error {
		if err := b.saturate(ctx, fleet[i], b.requests[0]); err != nil {
			return fmt.Errorf("saturate %s: %w", fleet[i].name, err)
		}
		return nil
	})
}

func (b *scaleBench) saturate(ctx context.Context, c *contender, request scaleRequest) error {
	members := c.system.(*clusters).ringforts()
	if len(members) == 0 {
		return nil
	}
	s := b.shapeOf(c, 0)
	stores, err := c.connectAll(ctx, s.clients)
	defer closeAll(stores)
	if err != nil {
		return err
	}
	callers := b.callersOf(stores, job{shape: s, operation: request.operation,
		mix: request.mix, keys: workload.NewKeys(request.mix.Distribution, c.keys), seed: b.Seed})
	var seen outcomes
	watch := func(ctx context.Context) error { return printLayouts(ctx, c.name, members[0], b.Saturate) }
	if err := underLoad(ctx, callers, watch, seen.add); err != nil {
		return err
	}
	fmt.Printf("%s served %d requests of the load %s, and the longest took %v.\n", c.name, seen.all, request.name, seen.longest.Round(time.Millisecond))
	return seen.err()
}

// printLayouts prints each change of a cluster's layout for some time.
func printLayouts(ctx context.Context, name string, r *ringfort, period time.Duration) error {
	var last string
	for began := time.Now(); time.Since(began) < period; {
		status, err := adminv1.NewAdminClient(r.admins[0]).ClusterStatus(ctx, &adminv1.ClusterStatusRequest{})
		if err != nil {
			return err
		}
		if now := layoutOf(status).summary; now != last {
			fmt.Printf("After %v, %s has %s.\n", time.Since(began).Round(time.Second), name, now)
			last = now
		}
		if err := clock.Sleep(ctx, layoutInterval); err != nil {
			return err
		}
	}
	return nil
}
