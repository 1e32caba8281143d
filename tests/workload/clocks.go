package workload

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/tests/history"
	"github.com/ringfort/ringfort/tests/respclient"
)

// Clocks is the name of the workload that NewClocks makes.
const Clocks = "clocks"

// The forms of its writes, as history.Op.Form names them.
const (
	// FormExpiration ends a key's life after every check of it was answered.
	FormExpiration = "expiration"
	// FormRetriedLate is a write with an idempotency key that is repeated after the run.
	FormRetriedLate = "retried late"
)

const (
	// keyLife outlasts all requests on one key.
	keyLife = 100 * time.Second
	// timeSlack is how far shard time may be from the true time. A wrong clock must be off by more.
	timeSlack = 5 * time.Second
	// retryDelay outlasts the other request IDs of a run. While a shard has one of those, it keeps all
	// later results too.
	retryDelay = 40 * time.Second
	// maxRetriedLate bounds the work after the run.
	maxRetriedLate = 20

	// timeScript returns the TTL of a key and the current time, both in milliseconds.
	timeScript = `return {redis.call('PTTL', KEYS[1]), redis.call('TIME')[1] * 1000}`
)

// betweenKeys is longer than the usual pause, since each key takes eight requests.
var betweenKeys = Span{Least: 100 * time.Millisecond, Most: 700 * time.Millisecond}

// clocks sends the requests whose answers would show that a node has trusted its own clock. Each key
// has one writer, so every answer is checked at once, and a wrong one is recorded as a strange error.
type clocks struct {
	network Network
	suspect int
	first   []history.Op // the acknowledged first attempts of late retries
}

// NewClocks returns a workload for the HTTP and Redis ports. At most one node, the suspect, may have a
// wrong clock, and the workload's own must be right.
func NewClocks(network Network, suspect int) Workload {
	return &clocks{network: network, suspect: suspect}
}

// atSuspect is the network with only the suspect in it.
func (c *clocks) atSuspect() Network {
	return Network{Dial: c.network.Dial, Addresses: func(port Port) []string { return c.network.Addresses(port)[c.suspect:][:1] }}
}

// Work implements Workload.
func (c *clocks) Work(w *World, stop <-chan struct{}) {
	var all sync.WaitGroup
	for _, port := range []Port{Redis, RedisCluster} {
		for _, network := range []Network{c.network, c.atSuspect()} {
			k := w.newWorker(stop)
			k.port = port
			all.Go(func() {
				client := newRedisClient(k, network)
				defer client.close()
				for k.restFor(betweenKeys) {
					client.liveAndExpire("expiring-" + k.Value())
				}
			})
		}
	}
	client := &httpClient{worker: w.newWorker(stop), network: c.atSuspect()}
	client.port = HTTP
	defer client.close()
	for len(c.first) < maxRetriedLate && client.rest() {
		op := increment("retried-" + client.Value())
		op.Form = FormRetriedLate
		if op = client.do(op, client.sendUnderItsKey); op.Outcome == history.Done {
			c.first = append(c.first, op)
		}
	}
	all.Wait()
}

// sendUnderItsKey sends a write whose key is also its idempotency key.
func (c *httpClient) sendUnderItsKey(ctx context.Context, op *history.Op) error {
	return c.send(ctx, op, op.Key)
}

// Settle implements Workload. It repeats the first attempts through any node.
func (c *clocks) Settle(ctx context.Context, w *World) error {
	if err := clock.Sleep(ctx, retryDelay); err != nil {
		return err
	}
	client := &httpClient{worker: w.newWorker(nil), network: c.network}
	client.port = HTTP
	for _, first := range c.first {
		again := increment(first.Key)
		err := client.sendUnderItsKey(ctx, &again)
		client.close()
		if err != nil {
			return fmt.Errorf("the retry of %s: %w", first.Key, err)
		}
		if again.Sum != first.Sum {
			return fmt.Errorf("%s was incremented twice under one idempotency key, at %v and %v", first.Key, first.Call, w.Now())
		}
	}
	return nil
}

// liveAndExpire creates a key with an absolute expiration time, asks about it in every way that needs
// the current time, and ends it with a time in the past. It stops at the first failure.
func (c *redisClient) liveAndExpire(key string) {
	millis := func(t time.Time) string { return strconv.FormatInt(t.UnixMilli(), 10) }
	expires := time.Now().Add(keyLife)
	// remains reports whether a reply is the time from some moment of the request until then.
	remains := func(r respclient.Reply, sent, until time.Time) bool {
		ttl := time.Duration(r.Int) * time.Millisecond
		return r.Kind == respclient.Int && time.Until(until)-timeSlack <= ttl && ttl <= until.Sub(sent)+timeSlack
	}
	is := func(want string) func(respclient.Reply, time.Time) bool {
		return func(r respclient.Reply, _ time.Time) bool { return r.String() == want }
	}
	// beyond returns a TTL that differs from the key's by more than any request takes.
	beyond := func(sign time.Duration) string {
		return strconv.FormatInt((time.Until(expires) + sign*(c.timeout+timeSlack)).Milliseconds(), 10)
	}
	put, get, change := history.Op{Kind: history.Put, Key: key}, history.Op{Kind: history.Get, Key: key}, history.Op{Kind: history.Expire, Key: key}
	alive := c.expect(put, is("OK"), "SET", key, "first", "NX", "PXAT", millis(expires)) &&
		c.expect(get, is("(nil)"), "SET", key, "second", "NX", "PXAT", millis(expires)) &&
		c.expect(change, is("1"), "PEXPIREAT", key, millis(expires)) &&
		c.expect(get, func(r respclient.Reply, sent time.Time) bool { return remains(r, sent, expires) }, "PTTL", key) &&
		c.expect(get, is("0"), "PEXPIRE", key, beyond(-1), "GT") &&
		c.expect(get, is("0"), "PEXPIRE", key, beyond(1), "LT") &&
		c.expect(get, func(r respclient.Reply, sent time.Time) bool {
			return len(r.Items) == 2 && remains(r.Items[0], sent, expires) &&
				remains(respclient.Reply{Kind: respclient.Int, Int: expires.UnixMilli() - r.Items[1].Int}, sent, expires)
		}, "EVAL", timeScript, "1", key)
	if !alive {
		return
	}
	change.Form = FormExpiration
	c.do(change, func(ctx context.Context, _ *history.Op) error {
		replies, err := transact(ctx, c.resp, []string{"PEXPIREAT", key, millis(time.Now().Add(-timeSlack))}, []string{"EXISTS", key})
		if err != nil {
			return err
		}
		return errors.Join(checkReply(replies[0], replies[0].String() == "1", "PEXPIREAT"), checkReply(replies[1], replies[1].String() == "0", "EXISTS after it"))
	})
}

// expect records one command as op, and reports whether it got a reply that right accepts.
func (c *redisClient) expect(op history.Op, right func(reply respclient.Reply, sent time.Time) bool, command ...string) bool {
	op = c.do(op, func(ctx context.Context, _ *history.Op) error {
		sent := time.Now()
		reply, err := c.resp.Do(ctx, command...)
		if err != nil {
			return err
		}
		return checkReply(reply, right(reply, sent), command)
	})
	if op.Outcome != history.Done || c.roams() {
		c.resp.Use(c.anyNode(c.network))
	}
	return op.Outcome == history.Done
}

// checkReply returns the error that a reply stands for, unless it is the right one.
func checkReply(reply respclient.Reply, right bool, request any) error {
	switch {
	case right:
		return nil
	case reply.Kind == respclient.Error:
		return redisResult(new(history.Op), reply)
	}
	return fmt.Errorf("%w: %q was answered with %v", errContract, request, reply)
}
