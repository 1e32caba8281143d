package clients

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

func TestIoredis(t *testing.T) {
	survive(t, func(to target) workload { return commands(startJavaScript(t, "ioredis", to), to) })
}

func TestNodeRedis(t *testing.T) {
	survive(t, func(to target) workload { return commands(startJavaScript(t, "node-redis", to), to) })
}

// node-redis asks only the nodes that it was configured with, so it has no such test.
func TestIoredisWithOneShard(t *testing.T) {
	surviveWithOneShard(t, func(to target) workload { return commands(startJavaScript(t, "ioredis", to), to) })
}

func TestConnectRedis(t *testing.T) {
	survive(t, func(to target) workload {
		d := startJavaScript(t, "connect-redis", to)
		return func(ctx context.Context, n int) error {
			// The store's all and clear name every session in one command, so a cluster client needs a hash tag.
			prefix := fmt.Sprintf("plain:%d:", n)
			if to.cluster {
				prefix = fmt.Sprintf("cluster:%s%d:", hotTag, n)
			}
			_, err := call[any](ctx, d, "lifecycle", prefix)
			if err != nil && strings.HasPrefix(err.Error(), "Error: incomplete scan") {
				return fmt.Errorf("%w: %w", errRerouted, err)
			}
			return err
		}
	})
}

// Two processes, one with each client library, share a limit and together ask for three times as much.
func TestRateLimiterFlexible(t *testing.T) {
	const limit, requests = 20, 30
	survive(t, func(to target) workload {
		drivers := []*driver{startJavaScript(t, "limiter-ioredis", to), startJavaScript(t, "limiter-node-redis", to)}
		return func(ctx context.Context, n int) error {
			var admitted [2]int
			err := concurrently(len(drivers), func(i int) (err error) {
				admitted[i], err = call[int](ctx, drivers[i], "admit", fmt.Sprintf("%s:%s%d", to.mode(), hotTag, n), limit, requests)
				return err
			})
			total := admitted[0] + admitted[1]
			if total > limit {
				return violation("%d requests were admitted under a limit of %d", total, limit)
			}
			if err == nil && total < limit { // A request that is repeated after a broken connection counts twice.
				err = fmt.Errorf("only %d requests were admitted under a limit of %d", total, limit)
			}
			return err
		}
	})
}
