package placement

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/respclient"
)

// advised is a cluster with the default layout, and the callers that load it.
type advised struct {
	*nodetest.Cluster
	t       *testing.T
	stop    chan struct{}
	callers sync.WaitGroup
}

// withAdvisedCluster sets split-load so low that only a missing gain can prevent a split.
func withAdvisedCluster(t *testing.T, test func(*advised)) {
	synctest.Test(t, func(t *testing.T) {
		c := &advised{t: t, stop: make(chan struct{})}
		c.Cluster = nodetest.Start(t, nodetest.Options{Production: true, Latency: time.Millisecond, Configure: func(i int, c *config.Config) {
			c.HTTPListen, c.RedisListen = fmt.Sprintf("n%d.test:7601", i+1), fmt.Sprintf("n%d.test:7701", i+1)
			c.SplitLoad = 5
		}})
		defer c.endLoad()
		test(c)
	})
}

// call repeats a request with two keys until endLoad. accounts is the number of keys, which are in
// different shards of the default layout.
func (c *advised) call(perSecond, accounts int, seed uint64, request func(ctx context.Context, from, to string) error) {
	random := rand.New(rand.NewPCG(seed, 0))
	stop, first := c.stop, c.Servers[0].Node().Map()
	shardOf := func(key string) shardmap.ShardID {
		rec, _ := first.Lookup(shardmap.SlotOf([]byte(key)))
		return rec.Shard
	}
	c.callers.Go(func() {
		tick := time.NewTicker(time.Second / time.Duration(perSecond))
		defer tick.Stop()
		for {
			from, to := fmt.Sprint("account/", random.IntN(accounts)), fmt.Sprint("account/", random.IntN(accounts))
			if shardOf(from) == shardOf(to) {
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

func (c *advised) endLoad() {
	close(c.stop)
	c.callers.Wait()
	c.stop = make(chan struct{})
}

func (c *advised) open() *client.Client {
	kv, err := client.Open(c.t.Context(), c.Servers[0].Address(), client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()))
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = kv.Close() })
	return kv
}

func (c *advised) goTransfers() func(ctx context.Context, from, to string) error {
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

func (c *advised) redisTransfers() func(ctx context.Context, from, to string) error {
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

func (c *advised) httpTransfers() func(ctx context.Context, from, to string) error {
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

// awaitAdvice fails unless the status has advice, or has none, within some time.
func (c *advised) awaitAdvice(present bool, within time.Duration) *health.Report {
	c.t.Helper()
	asked := c.Client(c.t, 1)
	for began := time.Now(); time.Since(began) <= within; time.Sleep(5 * time.Second) {
		if report := health.Diagnose(asked.Status(), time.Now()); (report.LayoutAdvice != nil) == present {
			c.t.Logf("after %v, the advice is %+v", time.Since(began).Round(time.Second), report.LayoutAdvice)
			return report
		}
	}
	c.t.Fatalf("after %v, it is not %t that the status has advice", within, present)
	return nil
}

// wantRest fails if there is advice, or another number of shards, at any time within a period.
func (c *advised) wantRest(shards int, period time.Duration) {
	c.t.Helper()
	asked := c.Client(c.t, 1)
	for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(20 * time.Second) {
		if status := asked.Status(); status.GetLayoutAdvice() != nil || len(status.GetShards())-1 != shards {
			c.t.Fatalf("there are %d data shards instead of %d, and the advice is %v", len(status.GetShards())-1, shards, status.GetLayoutAdvice())
		}
	}
}

// The rate suffices for advice only if the transactions of all three ports count.
func TestTransfersOfAllPortsBringAdvice(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	withAdvisedCluster(t, func(c *advised) {
		c.call(4, 1000, 1, c.goTransfers())
		c.call(4, 1000, 2, c.redisTransfers())
		c.call(4, 1000, 3, c.httpTransfers())
		report := c.awaitAdvice(true, 5*time.Minute)
		if a := report.LayoutAdvice; a.Command != "kvctl cluster reshard 1" || a.CrossShard != 12 || !report.Healthy || len(report.Warnings) > 0 {
			c.t.Errorf("the advice is %+v, with the problems %v and the warnings %v", a, report.Problems, report.Warnings)
		}
		c.endLoad()
		c.awaitAdvice(false, 90*time.Second)
	})
}

func TestLC1_TransfersBringAdviceThatLasts(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	for _, accounts := range []int{10, 100_000} {
		t.Run(fmt.Sprint(accounts, " accounts"), func(t *testing.T) {
			withAdvisedCluster(t, func(c *advised) {
				for caller := range uint64(4) { // They start together, so those of ten accounts often conflict.
					c.call(3, accounts, caller, c.goTransfers())
				}
				advice := c.awaitAdvice(true, 5*time.Minute).LayoutAdvice
				c.reshard(advice.Shards)
				c.awaitAdvice(false, 0)
				nodetest.Await(c.t, "the reshard ends", func() bool { return len(c.Servers[1].Node().Map().Records()) == 2 })
				c.wantRest(1, 6*time.Minute)
			})
		})
	}
}

// A watched key that has changed ends a transaction before it reaches a shard, so reads weigh more.
func TestContendedRedisTransfersBringAdvice(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	withAdvisedCluster(t, func(c *advised) {
		for caller := range uint64(16) {
			c.call(3, 10, caller, c.redisTransfers())
		}
		c.awaitAdvice(true, 5*time.Minute)
	})
}

func TestUniformGetsAndPutsBringNoAdvice(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	withAdvisedCluster(t, func(c *advised) {
		kv := c.open()
		c.call(20, 100_000, 1, func(ctx context.Context, from, to string) error {
			if _, err := kv.Get(ctx, from); err != nil && !errors.Is(err, client.ErrNotFound) {
				return err
			}
			_, err := kv.Put(ctx, to, []byte("1"))
			return err
		})
		c.wantRest(6, 6*time.Minute)
	})
}

func (c *advised) reshard(shards uint32) {
	c.t.Helper()
	conn := c.Conn(c.Leader(shardmap.SystemShard).Index)
	defer conn.Close()
	if _, err := adminv1.NewReshardingClient(conn).Reshard(c.t.Context(), &adminv1.ReshardRequest{Shards: shards}); err != nil {
		c.t.Fatal(err)
	}
}
