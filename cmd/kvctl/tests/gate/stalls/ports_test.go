package stalls

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/tests/respclient"
)

// In these requests, KEY stands for a new key that the victim leads, OTHER for one in another shard,
// and NAME for their prefix.
var portRows = []row{
	{name: "gRPC get", prepare: unary(unaryGet)},
	{name: "gRPC put with a request ID", prepare: unary(unaryPut)},
	{name: "gRPC put, retried by the caller", prepare: unary(retriedPut)},
	{name: "HTTP get", prepare: request(http.MethodGet, "/v1/key?key=KEY")},
	{name: "HTTP put", prepare: request(http.MethodPut, "/v1/key?key=KEY")},
	{name: "HTTP scan", prepare: request(http.MethodGet, "/v1/kv?prefix=NAME")},
	{name: "HTTP keep-alive", prepare: request(http.MethodPost, "/v1/owners/web"), asksAll: true},
	{name: "HTTP watch", prepare: httpWatch},
	{name: "Redis GET", prepare: commands("GET KEY")},
	{name: "Redis SET", prepare: commands("SET KEY v EX 100")},
	{name: "Redis MULTI", prepare: commands("WATCH KEY", "MULTI", "INCR KEY", "RPUSH OTHER v", "EXEC")},
	{name: "Redis script", prepare: commands("EVAL return(redis.call('INCR',KEYS[1])) 1 KEY")},
	{name: "Redis KEYS", prepare: commands("KEYS NAME*")},
	{name: "Redis BLPOP", prepare: blockingPop},
	{name: "Redis Cluster", prepare: redisCluster, redirected: true},
	{name: "Redis Sentinel", prepare: sentinel(false)},
	{name: "Redis Sentinel, master fails", prepare: sentinel(true), lease: masterFailover, redirected: true},
}

func (c *cluster) expand(template, name string, escape func(string) string) string {
	return strings.NewReplacer("KEYS", "KEYS", "KEY", escape(name+c.led), "OTHER", escape(name+"b"+c.below), "NAME", escape(name)).Replace(template)
}

func unary(do func(context.Context, kvv1.KVClient, []byte) error) func(*cluster, string) call {
	return func(c *cluster, _ string) call {
		kv := c.Client(c.t, c.gateway.Index)
		return func(ctx context.Context, name string) error { return do(ctx, kv, []byte(name+c.led)) }
	}
}

func unaryGet(ctx context.Context, kv kvv1.KVClient, key []byte) error {
	_, err := kv.Get(ctx, &kvv1.GetRequest{Key: key})
	return err
}

func unaryPut(ctx context.Context, kv kvv1.KVClient, key []byte) error {
	hash := sha256.Sum256(key)
	id := &kvv1.RequestId{ClientId: hash[:16], Number: 1, NotAfterUs: uint64(time.Now().Add(time.Minute).UnixMicro())}
	_, err := kv.Put(ctx, &kvv1.PutRequest{Key: key, RequestId: id, Condition: kvv1.Condition_CONDITION_ABSENT})
	return err
}

// retriedPut has no request ID, so the node can only say that its outcome is unknown.
func retriedPut(ctx context.Context, kv kvv1.KVClient, key []byte) error {
	_, err := kv.Put(ctx, &kvv1.PutRequest{Key: key})
	if errors.Is(wire.ErrorFromStatus(err, wire.MaybeSent), kverr.OutcomeUnknown) {
		_, err = kv.Put(ctx, &kvv1.PutRequest{Key: key})
	}
	return err
}

func (c *cluster) http(ctx context.Context, method, path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+address(c.gateway.Index, httpPort)+path, nil)
	if err != nil {
		return nil, err
	}
	return c.web.RoundTrip(req)
}

func request(method, path string) func(*cluster, string) call {
	return func(c *cluster, _ string) call {
		return func(ctx context.Context, name string) error {
			response, err := c.http(ctx, method, c.expand(path, name, url.QueryEscape))
			if err != nil {
				return err
			}
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			if response.StatusCode >= http.StatusBadRequest && response.StatusCode != http.StatusNotFound {
				return fmt.Errorf("%s: %s", response.Status, body)
			}
			return err
		}
	}
}

var eventKey = regexp.MustCompile(`"key":"([^"]*)"`)

func httpWatch(c *cluster, prefix string) call {
	return following(c, func(ctx context.Context, saw func(string)) error {
		response, err := c.http(ctx, http.MethodGet, "/v1/watch?prefix="+prefix)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		lines := bufio.NewScanner(response.Body)
		for lines.Scan() {
			for _, match := range eventKey.FindAllStringSubmatch(lines.Text(), -1) {
				saw(match[1])
			}
		}
		return lines.Err()
	})
}

// redis sends commands on a new connection, and returns the last reply.
func (c *cluster) redis(ctx context.Context, address, name string, lines ...string) (reply respclient.Reply, err error) {
	raw, err := c.Dial(ctx, address)
	if err != nil {
		return reply, err
	}
	conn := respclient.NewConn(raw)
	defer conn.Close()
	for _, line := range lines {
		if reply, err = conn.Do(ctx, strings.Fields(c.expand(line, name, strings.Clone))...); err != nil {
			return reply, err
		}
		if reply.Code() != "" {
			return reply, fmt.Errorf("%s: %v", line, reply)
		}
	}
	return reply, nil
}

func commands(lines ...string) func(*cluster, string) call {
	return func(c *cluster, _ string) call {
		return func(ctx context.Context, name string) error {
			_, err := c.redis(ctx, address(c.gateway.Index, redisPort), name, lines...)
			return err
		}
	}
}

// blockingPop pushes through the leader's peer, which tells the gateway nothing if that is another node.
func blockingPop(c *cluster, prefix string) call {
	pop := commands("BLPOP KEY 0")(c, prefix)
	return func(ctx context.Context, name string) error {
		popped := make(chan error, 1)
		go func() { popped <- pop(ctx, name) }()
		time.Sleep(10 * roundTrip)
		_, err := c.redis(ctx, address(c.follower.Index, redisPort), name, "RPUSH KEY v")
		return errors.Join(err, <-popped)
	}
}

// redisCluster acts like a cluster client with a read timeout, after which it asks for the topology again.
func redisCluster(c *cluster, _ string) call {
	var owner atomic.Pointer[string]
	return func(ctx context.Context, name string) error {
		for {
			if at := owner.Load(); at != nil {
				attempt, cancel := context.WithTimeout(ctx, prompt/2)
				_, err := c.redis(attempt, *at, name, "SET KEY v")
				if cancel(); err == nil {
					return nil
				}
			}
			gateway := address(c.gateway.Index, clusterPort)
			owner.Store(nil)
			reply, err := c.redis(ctx, gateway, name, "CLUSTER SLOTS", "SET KEY v")
			if reply.Code() != "MOVED" {
				owner.Store(&gateway)
				return err
			}
			owner.Store(&strings.Fields(reply.Text)[2])
		}
	}
}

// masterFailover is how much longer the nodes take to replace a Sentinel master, because that makes all its
// clients reconnect (SE2).
const masterFailover = 6 * time.Second

func (c *cluster) master(ctx context.Context, service string) (string, error) {
	reply, err := c.redis(ctx, address(c.gateway.Index, sentinelPort), service, "SENTINEL get-master-addr-by-name NAME")
	if err != nil {
		return "", err
	}
	return net.JoinHostPort(reply.Items[0].Text, reply.Items[1].Text), nil
}

// sentinel acts like a Sentinel client with a read timeout, after which it asks for the master again.
func sentinel(onVictim bool) func(*cluster, string) call {
	return func(c *cluster, _ string) call {
		service := "service"
		for ; ; service += "x" {
			at, err := c.master(c.t.Context(), service)
			if c.must(err); onVictim == (at == address(c.victim.Index, redisPort)) {
				break
			}
		}
		return func(ctx context.Context, name string) error {
			for {
				at, err := c.master(ctx, service)
				if err != nil {
					return err
				}
				attempt, cancel := context.WithTimeout(ctx, bound)
				_, err = c.redis(attempt, at, name, "SET KEY v")
				if cancel(); !errors.Is(err, context.DeadlineExceeded) {
					return err
				}
			}
		}
	}
}
