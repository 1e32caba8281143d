package httpport

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
)

// follower is a generated client that resumes its watch on the next node whenever a call ends.
type follower struct {
	nodes    []generated
	position string
	seen     map[string]int // how often each key has changed
	calls    int
}

// run returns when ctx ends, or at an error that a client could not retry.
func (f *follower) run(ctx context.Context) error {
	for ; ; f.calls++ {
		err := f.watch(ctx, f.nodes[f.calls%len(f.nodes)], false)
		if ctx.Err() != nil {
			return nil
		}
		if status.Code(err) != codes.Unavailable {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func (f *follower) watch(ctx context.Context, node generated, untilNow bool) error {
	request := &kvv1.KeyspaceWatchRequest{Prefix: []byte("k/"), Position: f.position, UntilNow: untilNow}
	events, err := receiveAll(node.keyspace.Watch(ctx, request))
	for _, event := range events {
		for _, change := range event.Changes {
			f.seen[string(change.Key)]++
		}
		f.position = event.Position
	}
	return err
}

// Each write has a new key and is sent once, so the final scan shows exactly which ones were applied.
func TestRR3_AKeyspaceWatchMissesAndRepeatsNothingThroughFaults(t *testing.T) {
	for seed := range uint64(testtier.Pick(t, 1, 1, 20)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withGRPC(t, nodetest.Options{Nodes: 7, Shards: 4, Seed: seed + 1}, func(t *testing.T, c *nodetest.Cluster, first generated) {
				f := &follower{seen: make(map[string]int)}
				for i := range c.Servers {
					f.nodes = append(f.nodes, newGenerated(t, c.Conn(i)))
				}
				_, f.position = first.watch(&kvv1.KeyspaceWatchRequest{Prefix: []byte("k/")})
				ctx, stop := context.WithCancel(t.Context())
				var running sync.WaitGroup
				defer running.Wait()
				defer stop()
				running.Go(func() {
					if err := f.run(ctx); err != nil {
						t.Errorf("the watch has ended for good: %v", err)
					}
				})
				running.Go(func() {
					for i := 0; ctx.Err() == nil; i++ {
						_, _ = f.nodes[i%len(f.nodes)].Put(ctx, &kvv1.PutRequest{Key: fmt.Appendf(nil, "k/%04d", i)}) // the scan tells
						time.Sleep(100 * time.Millisecond)
					}
				})
				disturb(t, c, seed)
				stop()
				running.Wait()
				c.AwaitServed(t)

				last := newGenerated(t, c.Conn(0))
				last.must(f.watch(t.Context(), last, true))
				stored := keysIn(last.scan(&kvv1.KeyspaceScanRequest{Prefix: []byte("k/")}))
				if seen := slices.Sorted(maps.Keys(f.seen)); !slices.Equal(seen, stored) || len(stored) < 100 || f.calls == 0 {
					t.Errorf("the watch has seen %d of %d keys, and was resumed %d times", len(seen), len(stored), f.calls)
				}
				for key, times := range f.seen {
					if times != 1 {
						t.Errorf("%s was delivered %d times", key, times)
					}
				}
			})
		})
	}
}

// disturb crashes the node that the watch began on and then others, and splits a shard after each has returned.
func disturb(t *testing.T, c *nodetest.Cluster, seed uint64) {
	random := nodetest.Rand(seed)
	for _, victim := range []int{0, random.IntN(len(c.Servers)), 1} {
		time.Sleep(time.Duration(1000+random.IntN(2000)) * time.Millisecond)
		shard := shardOf(c, fmt.Sprint(random.Uint64()))
		c.Servers[victim].Crash(0, nil)
		time.Sleep(2 * time.Second)
		nodetest.StartNodes(t, c.Servers[victim])
		time.Sleep(10 * time.Second) // a split needs all replicas
		if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: uint64(shard)}); err != nil {
			t.Fatal(err)
		}
	}
}
