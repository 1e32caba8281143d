package growth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

const (
	// loneRequests of each kind are counted. They run one after another, so they share nothing.
	loneRequests = 20
	listedKeys   = 10

	plainPort, clusterPort = ".test:6379", ".test:6380"
)

func openRedisPorts(cfg *config.Config) {
	cfg.RedisListen, cfg.RedisClusterListen = cfg.Name+plainPort, cfg.Name+clusterPort
}

// request is a kind of request. Its argument varies the keys.
type request struct {
	name string
	send func(i int) error
}

// measureRequests counts the work of the whole cluster for one request of each kind, including the
// background work that happens meanwhile.
func (c *cluster) measureRequests() (costs []cost) {
	for _, r := range c.requests() {
		c.sendEach(r, loneRequests) // connects
		done := c.count(func() { c.sendEach(r, loneRequests) })
		add := func(name string, quantity func(work) uint64) {
			costs = append(costs, cost{name: r.name + ": " + name, spread: spreadOf(done, quantity).per(loneRequests / float64(len(done)))})
		}
		add("entries", func(w work) uint64 { return w.entries })
		add("confirmations and polls", func(w work) uint64 { return w.confirmations + w.polls })
		add("peer bytes", peerBytes)
		add("client bytes", func(w work) uint64 { return w.clientBytes })
	}
	return costs
}

func (c *cluster) requests() []request {
	kv, ctx, value := c.client(), c.t.Context(), valueOf("any", valueBytes)
	for i := range listedKeys {
		_, err := kv.PutMany(ctx, []client.KV{{Key: fmt.Sprint("listed/", i), Value: value}, {Key: fmt.Sprint("{listed}/", i), Value: value}})
		c.must(err)
	}
	return []request{
		{"listing", func(int) error { return wantListed(kv.Scan(ctx, client.Prefix("listed/"))) }},
		{"listing with a tag", func(int) error { return wantListed(kv.Scan(ctx, client.Prefix("{listed}/"))) }},
		{"two-key commit", func(i int) error {
			_, err := kv.Txn().Then(client.OpPut(fmt.Sprint("left/", i), value), client.OpPut(fmt.Sprint("right/", 7*i), value)).Commit(ctx, client.CrossSlot())
			return err
		}},
		{"transaction with a range", func(i int) error {
			return kv.Update(ctx, func(tx *client.Tx) error {
				tx.Put(fmt.Sprint("summary/", i), value)
				return wantListed(tx.Scan(client.Prefix("listed/")))
			})
		}},
		{"Redis SET", c.redisSet(c.Servers[0], plainPort, value)},
		{"Redis Cluster SET", c.redisSet(c.Servers[0], clusterPort, value)},
		{"watched put", c.watchedPut(kv, value)},
	}
}

func wantListed(items iter.Seq2[client.Item, error]) error {
	found := 0
	for _, err := range items {
		if found++; err != nil {
			return err
		}
	}
	if found != listedKeys {
		return fmt.Errorf("a listing has %d keys, want %d", found, listedKeys)
	}
	return nil
}

func (c *cluster) redisSet(first *nodetest.Server, port string, value []byte) func(int) error {
	redis := respclient.New(c.Dial, first.Name+port)
	c.t.Cleanup(redis.Close)
	return func(i int) error {
		reply, err := redis.Do(c.t.Context(), "SET", fmt.Sprint("redis/", i), string(value))
		if err == nil && reply.Code() != "" {
			return errors.New(reply.String())
		}
		return err
	}
}

// watchedPut returns a request that writes under a watched prefix and waits for its event. The first
// one opens the watch.
func (c *cluster) watchedPut(kv *client.Client, value []byte) func(int) error {
	next, stop := iter.Pull2(kv.Watch(c.t.Context(), client.Prefix("watched/")))
	c.t.Cleanup(stop)
	opened := false
	return func(i int) error {
		if !opened {
			_, err, _ := next()
			if opened = true; err != nil {
				return err
			}
		}
		if _, err := kv.Put(c.t.Context(), fmt.Sprint("watched/", i), value); err != nil {
			return err
		}
		for {
			change, err, open := next()
			if !open || err != nil {
				return cmp.Or(err, context.Canceled)
			}
			if len(change.Events) > 0 {
				return nil
			}
		}
	}
}

func TestRangesAskOneNodeOfEachCopysetInTurn(t *testing.T) {
	const nodes, requests, peersInSet = 9, 90, 2
	// A listing reads its range, and then checks it. A transaction checks it again when it commits.
	rounds := map[string]float64{"listing": 2, "transaction with a range": 3}
	withCluster(t, nodes, 0, nil, func(c *cluster) {
		for _, r := range c.requests() {
			if rounds[r.name] == 0 {
				continue
			}
			c.sendEach(r, loneRequests) // connects
			done := c.count(func() { c.sendEach(r, requests) })
			polls := spreadOf(done, func(w work) uint64 { return w.polls }).per(requests / nodes)
			if want := rounds[r.name] * peersInSet * nodes / 3; math.Abs(polls.mean-want) > 0.1*want || polls.imbalance() > maxImbalance {
				t.Errorf("%s: the nodes sent %v polls, want %v from all alike", r.name, polls, want)
			}
		}
	})
}

func (c *cluster) sendEach(r request, count int) {
	for i := range count {
		c.must(r.send(i))
	}
	time.Sleep(5 * time.Millisecond) // followers finish the writes
}
