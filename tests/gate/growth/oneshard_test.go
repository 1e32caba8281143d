package growth

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
)

// This file tests when a cluster that was formed with one shard gets more (docs/design/sharding.md).

func formatKeys(format string, n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = fmt.Sprintf(format, i)
	}
	return keys
}

// forEachKey makes concurrent calls, all of which must succeed.
func (c *cluster) forEachKey(keys []string, call func(key string) error) {
	c.t.Helper()
	var failure atomic.Pointer[error]
	fanout.Each(512, keys, func(_ int, key string) {
		if failure.Load() != nil { // each remaining call would retry until its timeout
			return
		}
		if err := call(key); err != nil {
			failure.Store(&err)
		}
	})
	if err := failure.Load(); err != nil {
		c.t.Fatal(*err)
	}
}

func (c *cluster) register(kv *client.Client, keys []string) {
	c.t.Helper()
	c.forEachKey(keys, func(key string) error {
		_, err := kv.Register(c.t.Context(), key, nil, time.Minute, client.WithoutRestore())
		return err
	})
}

func (c *cluster) wantShards(want int, when string) {
	c.t.Helper()
	if got := c.shards(); got != want {
		c.t.Fatalf("%d shards %s, want %d", got, when, want)
	}
}

func TestOneShardAccepts250000EphemeralKeys(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	withCluster(t, 3, 1, nil, func(c *cluster) {
		c.settle(11 * time.Second) // just after a pass of the controller, so the table fills before the next
		kv, keys, began := c.client(), formatKeys("service/%d", 250_000), time.Now()
		c.register(kv, keys)
		c.t.Logf("registered in %v", time.Since(began))
		c.settle(90 * time.Second) // longer than the TTL
		c.t.Logf("%d shards", c.shards())
		c.forEachKey(keys, func(key string) error {
			_, err := kv.Get(c.t.Context(), key)
			return err
		})
	})
}

// About 6,000 keys of this length fill the table of a cluster's only shard.
const longKeyFormat = "%04000d"

func TestEphemeralKeysSplitOneShardPromptly(t *testing.T) {
	withCluster(t, 1, 1, nil, func(c *cluster) {
		kv, keys := c.client(), formatKeys(longKeyFormat, 3600)
		c.register(kv, keys[:3000])
		time.Sleep(6 * time.Second)
		c.wantShards(1, "with as many keys as six shards would keep without a split")
		c.register(kv, keys[3000:])
		nodetest.Await(c.t, "the first split", func() bool { return c.shards() > 1 })
		time.Sleep(3 * time.Second)
		c.wantShards(4, "soon after, because the halves are as full")
	})
}

func TestOneShardReturnsWhenTheEphemeralKeysAreGone(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	withCluster(t, 1, 1, nil, func(c *cluster) {
		kv := c.client()
		c.register(kv, formatKeys(longKeyFormat, 3600))
		nodetest.Await(c.t, "the splits", func() bool { return c.shards() == 4 })
		epoch := c.shardMap().Epoch()
		if time.Sleep(5 * time.Minute); c.shardMap().Epoch() != epoch {
			c.t.Fatal("the shards have changed although the keys have not")
		}
		c.must(kv.Close())
		time.Sleep(15 * time.Minute)
		c.wantShards(1, "without the keys")
	})
}

func TestOneHashTagDoesNotSplitOneShard(t *testing.T) {
	withCluster(t, 1, 1, nil, func(c *cluster) {
		c.register(c.client(), append(formatKeys("{tag}"+longKeyFormat, 3300), formatKeys(longKeyFormat, 150)...))
		time.Sleep(30 * time.Second)
		c.wantShards(1, "with most keys in one slot")
	})
}

func TestRequestResultsSplitOneShardOnce(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	withCluster(t, 1, 1, nil, func(c *cluster) {
		kv := c.client()
		c.forEachKey(formatKeys("k%d", 200_000), func(key string) error {
			_, err := kv.Put(c.t.Context(), key, nil, client.WithRequestID(kv.NewRequestID()))
			return err
		})
		time.Sleep(time.Minute)
		c.wantShards(2, "with the results")
		time.Sleep(15 * time.Minute)
		c.wantShards(2, "with expired results that no write has removed")
		for _, key := range formatKeys("k%d", 5400) {
			_, err := kv.Put(c.t.Context(), key, nil)
			c.must(err)
			time.Sleep(time.Second / 12)
		}
		c.wantShards(1, "after the results are gone")
	})
}

// Gets with this timeout stay at a busy leader (docs/design/reads.md). Others would be spread over the followers,
// and a split would then gain nothing (docs/design/sharding.md).
const tooShortToSpread = 500 * time.Millisecond

func TestGetsSplitOneShardOnlyIfItsLeaderIsBusy(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	var used atomic.Int64
	halfACore := func(o *nodetest.Options) {
		o.CPUQuota, o.Usage = 0.5, func() (time.Duration, uint64) { return time.Duration(used.Load()), 0 }
	}
	withOptions(t, 3, 1, halfACore, func(c *cluster) {
		kv, keys := c.client(), formatKeys("k%d", 1100)
		read := func(cpuPerSecond time.Duration) {
			tick := time.Tick(time.Second / 10)
			for end := time.Now().Add(270 * time.Second); time.Now().Before(end) && c.shards() == 1; <-tick {
				_, err := kv.GetMany(c.within(tooShortToSpread), keys)
				c.must(err)
				used.Add(int64(cpuPerSecond / 10))
			}
		}
		read(300 * time.Millisecond)
		c.wantShards(1, "at 60% of the quota")
		read(400 * time.Millisecond)
		time.Sleep(5 * time.Second)
		c.wantShards(3, "at 80% of the quota")
	})
}

func TestPM9_ReplacingANodeKeepsOneShard(t *testing.T) {
	withCluster(t, 3, 1, nil, func(c *cluster) {
		kv, old := c.client(), c.Servers[2]
		write := func(when string) {
			for _, key := range formatKeys("k%d", 15) {
				_, err := kv.Put(c.t.Context(), key, nil)
				c.must(err)
				time.Sleep(time.Second)
			}
			c.wantShards(1, when)
		}
		c.JoinNode(c.t, c.Servers[0])
		write("with the new node")
		_, err := nodetest.AskController(c.t, c.Cluster, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.DrainNodeResponse, error) {
			return admin.DrainNode(ctx, &adminv1.DrainNodeRequest{Node: string(old.Node().Self().ID)})
		})
		c.must(err)
		c.awaitNoReplicas(c.within(5*time.Minute), old)
		write("after the drain")
		c.must(c.RemoveNode(c.t, old))
		write("without the old node")
	})
}
