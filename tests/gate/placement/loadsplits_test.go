package placement

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/respclient"
)

// quota is the cores of each node, for which split-load is five keys per second.
const quota = 0.005

// saturated is a cluster with the defaults of kvctl cluster init, whose nodes seem to use all their CPU
// time. Only a missing gain can prevent a split.
type saturated struct {
	*nodetest.Cluster
	t       *testing.T
	stop    chan struct{}
	callers sync.WaitGroup
}

func withSaturatedCluster(t *testing.T, test func(*saturated)) {
	synctest.Test(t, func(t *testing.T) {
		c, began := &saturated{t: t, stop: make(chan struct{})}, time.Now()
		c.Cluster = nodetest.Start(t, nodetest.Options{
			Shards: nodetest.DefaultShards, Production: true, Latency: time.Millisecond, CPUQuota: quota,
			Usage: func() (time.Duration, uint64) { return time.Duration(quota * float64(time.Since(began))), 0 },
			Configure: func(i int, c *config.Config) {
				c.HTTPListen, c.RedisListen = fmt.Sprintf("n%d.test:7601", i+1), fmt.Sprintf("n%d.test:7701", i+1)
			},
		})
		defer c.endLoad()
		c.wantLayout(1, 0)
		test(c)
	})
}

// call repeats a request with two keys until endLoad. accounts is the number of keys. No request may fail.
func (c *saturated) call(perSecond, accounts int, seed uint64, request func(ctx context.Context, from, to string) error) {
	random := rand.New(rand.NewPCG(seed, 0))
	stop := c.stop
	c.callers.Go(func() {
		tick := time.NewTicker(time.Second / time.Duration(perSecond))
		defer tick.Stop()
		for {
			from, to := fmt.Sprint("account/", random.IntN(accounts)), fmt.Sprint("account/", random.IntN(accounts))
			if from == to {
				continue
			}
			select {
			case <-stop:
				return
			case <-tick.C:
			}
			if err := request(c.t.Context(), from, to); err != nil {
				c.t.Errorf("a request with %s and %s: %v", from, to, err)
				return
			}
		}
	})
}

func (c *saturated) endLoad() {
	close(c.stop)
	c.callers.Wait()
	c.stop = make(chan struct{})
}

func (c *saturated) open() *client.Client {
	kv, err := client.Open(c.t.Context(), c.Servers[0].Address(), client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()))
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = kv.Close() })
	return kv
}

func (c *saturated) goTransfers() func(ctx context.Context, from, to string) error {
	kv := c.open()
	return func(ctx context.Context, from, to string) error {
		return kv.Update(ctx, func(tx *client.Tx) error {
			for _, key := range []string{from, to} {
				if _, err := tx.Get(key); err != nil && !errors.Is(err, client.ErrNotFound) {
					return err
				}
				tx.Put(key, []byte("1"))
			}
			return nil
		})
	}
}

func (c *saturated) redisTransfers() func(ctx context.Context, from, to string) error {
	redis := respclient.New(c.Dial, "n2.test:7701")
	c.t.Cleanup(redis.Close)
	return func(ctx context.Context, from, to string) error {
		if _, err := redis.Pipeline(ctx, []string{"WATCH", from, to}, []string{"MGET", from, to}); err != nil {
			return err
		}
		replies, err := redis.Pipeline(ctx, []string{"MULTI"}, []string{"DECR", from}, []string{"INCR", to}, []string{"EXEC"})
		if err == nil && replies[3].Code() != "" {
			return errors.New(replies[3].String())
		}
		return err
	}
}

func (c *saturated) httpTransfers() func(ctx context.Context, from, to string) error {
	web := &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) },
	}}
	c.t.Cleanup(web.CloseIdleConnections)
	return func(_ context.Context, from, to string) error {
		body := fmt.Sprintf(`{"cross_slot": true, "then": [{"op": "add", "key": %q, "by": -1}, {"op": "add", "key": %q, "by": 1}]}`, from, to)
		resp, err := web.Post("http://n3.test:7601/v1/txn", "application/json", strings.NewReader(body))
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		answer, err := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s", resp.Status, answer)
		}
		return err
	}
}

func (c *saturated) puts() func(ctx context.Context, key, _ string) error {
	kv := c.open()
	return func(ctx context.Context, key, _ string) error {
		_, err := kv.Put(ctx, key, []byte("1"))
		return err
	}
}

// layout returns the number of data shards, and how many slots each node leads.
func (c *saturated) layout() (shards int, led map[*nodetest.Server]int) {
	led = make(map[*nodetest.Server]int)
	for _, rec := range c.Servers[0].Node().Map().Records() {
		if rec.Shard != shardmap.SystemShard {
			shards++
			led[c.Leader(rec.Shard)] += rec.Arc.Len()
		}
	}
	delete(led, nil)
	return shards, led
}

// awaitLayout fails unless the cluster gets so many shards in time, with leaders on so many nodes.
func (c *saturated) awaitLayout(shards, leading int, within time.Duration) {
	c.t.Helper()
	for began := time.Now(); ; time.Sleep(time.Second) {
		got, led := c.layout()
		if got == shards && len(led) == leading {
			c.t.Logf("after %v, there are %d shards", time.Since(began), got)
			return
		}
		if time.Since(began) > within {
			c.t.Fatalf("after %v, %d nodes lead %d shards, want %d and %d", within, len(led), got, leading, shards)
		}
	}
}

// wantLayout fails if there is another number of shards at any time within a period.
func (c *saturated) wantLayout(shards int, period time.Duration) {
	c.t.Helper()
	for began := time.Now(); time.Since(began) <= period; time.Sleep(time.Second) {
		if got, _ := c.layout(); got != shards {
			c.t.Fatalf("after %v, there are %d shards, want %d", time.Since(began), got, shards)
		}
	}
}

// splitByPuts leaves the load running.
func (c *saturated) splitByPuts() {
	c.t.Helper()
	c.call(20, 100_000, 1, c.puts())
	c.awaitLayout(3, 3, 5*time.Minute)
}

func TestSaturatingPutsGiveEachNodeAShardToLead(t *testing.T) {
	withSaturatedCluster(t, func(c *saturated) {
		c.splitByPuts()
		// A follower has two thirds of a leader's work, so a node that leads 40% has 5% more work than with a third.
		if _, led := c.layout(); slices.Max(slices.Collect(maps.Values(led))) > shardmap.Slots*4/10 {
			c.t.Errorf("the nodes lead %v slots", slices.Collect(maps.Values(led)))
		}
		c.endLoad()
		c.Leader(shardmap.SystemShard).Crash(0, nil)
		asked := c.Client(c.t, c.Running()[0].Index)
		nodetest.Await(c.t, "the next controller says why the cluster has split", func() bool {
			split := health.Diagnose(asked.Status(), time.Now()).LastSplit
			return split != nil && strings.Contains(split.Reason, "served 20 keys per second, and 3 shards should allow")
		})
	})
}

func TestTransfersAreNotSplit(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	for _, accounts := range []int{10, 100_000} {
		t.Run(fmt.Sprint(accounts, " accounts"), func(t *testing.T) {
			withSaturatedCluster(t, func(c *saturated) {
				c.call(4, accounts, 1, c.goTransfers())
				c.call(4, accounts, 2, c.redisTransfers())
				c.call(4, accounts, 3, c.httpTransfers())
				c.wantLayout(1, 7*time.Minute)
			})
		})
	}
}

// A bulk load comes first, and then the transactions for which the cluster was meant.
func TestLC2_TransfersUndoASplitForPuts(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	withSaturatedCluster(t, func(c *saturated) {
		c.splitByPuts()
		c.endLoad()
		c.call(1, 100_000, 1, c.goTransfers())
		c.call(1, 100_000, 2, c.redisTransfers())
		c.call(1, 100_000, 3, c.httpTransfers())
		c.wantLayout(3, 15*time.Minute)
		c.awaitLayout(1, 1, 10*time.Minute)
		c.wantLayout(1, 6*time.Minute)
	})
}

func TestLC4_APauseOfTheLoadUndoesNoSplit(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	withSaturatedCluster(t, func(c *saturated) {
		c.splitByPuts()
		c.wantLayout(3, 5*time.Minute)
		c.endLoad()
		c.wantLayout(3, 15*time.Minute)
		c.awaitLayout(1, 1, 15*time.Minute)
		c.splitByPuts()
		c.endLoad()
		c.wantLayout(3, 40*time.Minute)
	})
}

func TestGrowingFromOneShardToSixNodesFailsNoRequest(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	withSaturatedCluster(t, func(c *saturated) {
		c.call(10, 100_000, 1, c.puts())
		c.call(4, 100_000, 2, c.goTransfers())
		c.call(4, 100_000, 3, c.redisTransfers())
		c.call(4, 100_000, 4, c.httpTransfers())
		c.JoinNode(c.t, c.Servers[0])
		c.wantLayout(1, time.Minute)
		c.JoinNode(c.t, c.Servers[0])
		c.JoinNode(c.t, c.Servers[0])
		c.awaitLayout(12, 6, 10*time.Minute)
		nodetest.Await(c.t, "two copysets", func() bool { return len(c.ReplicaSets()) == 2 })
	})
}
