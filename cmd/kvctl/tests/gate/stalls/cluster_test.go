package stalls

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	httpPort     = 7601
	redisPort    = 6379
	clusterPort  = 6380
	sentinelPort = 26379

	roundTrip = time.Millisecond
	syncTime  = time.Millisecond
)

// layout is the size of a cluster.
type layout struct{ nodes, factor, shards int }

func (l layout) String() string {
	return fmt.Sprintf("%d nodes, factor %d, %d shards", l.nodes, l.factor, l.shards)
}

// cluster has the default settings, and one node that is about to fail.
type cluster struct {
	*nodetest.Cluster
	t        *testing.T
	web      *http.Transport
	victim   *nodetest.Server
	follower *nodetest.Server // of the shard of led
	gateway  *nodetest.Server // serves the ports; if possible, it has no replica of the shard of led

	// These are hash tags. The victim leads the shard of led. With several shards, other nodes lead
	// those of below and above, so the victim both coordinates transactions and takes part in them.
	below, led, above string
}

func address(node, port int) string { return fmt.Sprintf("n%d.test:%d", node+1, port) }

func start(t *testing.T, l layout) *cluster {
	c := &cluster{t: t, Cluster: nodetest.Start(t, nodetest.Options{
		Nodes: l.nodes, ReplicationFactor: l.factor, Shards: l.shards, Production: true, Latency: roundTrip / 2, WrapDisk: nodetest.BenchmarkDisk,
		Configure: func(i int, c *config.Config) {
			c.HTTPListen, c.RedisListen = address(i, httpPort), address(i, redisPort)
			c.RedisClusterListen, c.RedisSentinelListen = address(i, clusterPort), address(i, sentinelPort)
			c.Balance = false // leaders stay where the test needs them
		},
	})}
	for _, s := range c.Servers {
		s.SlowLog(syncTime)
	}
	c.web = &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return c.Dial(ctx, address) }}
	t.Cleanup(c.web.CloseIdleConnections)
	first := shardmap.SystemShard + 1
	middle, last := first+shardmap.ShardID(l.shards/2), first+shardmap.ShardID(l.shards-1)
	c.victim = c.Leader(middle)
	c.follower = c.anotherHolder(middle)
	c.gateway = c.follower
	if _, without := c.Holders(middle); len(without) > 0 {
		c.gateway = without[0]
	}
	for _, shard := range []shardmap.ShardID{first, last} {
		if shard != middle && c.Leader(shard) == c.victim {
			c.LeadBy(t, shard, c.anotherHolder(shard))
		}
	}
	c.AwaitServed(t)
	tag := func(shard shardmap.ShardID) string { return "{" + c.KeyOf(shard) + "}" }
	c.below, c.led, c.above = tag(first), tag(middle), tag(last)
	return c
}

func (c *cluster) anotherHolder(shard shardmap.ShardID) *nodetest.Server {
	with, _ := c.Holders(shard)
	if with[0] == c.victim {
		return with[1]
	}
	return with[0]
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) endpoints() string {
	var all []string
	for _, s := range c.Servers {
		all = append(all, s.Address())
	}
	return strings.Join(all, ",")
}

func (c *cluster) tryOpen(opts ...client.Option) (*client.Client, error) {
	return client.Open(c.t.Context(), c.endpoints(), append(opts, client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()))...)
}

// open returns a client that connects only to the nodes that its calls need.
func (c *cluster) open(opts ...client.Option) *client.Client {
	kv, err := c.tryOpen(opts...)
	c.must(err)
	c.t.Cleanup(func() { _ = kv.Close() }) // ephemeral keys may remain
	return kv
}

// peers returns the indexes of all nodes but the victim.
func (c *cluster) peers() (all []int) {
	for _, s := range c.Servers {
		if s != c.victim {
			all = append(all, s.Index)
		}
	}
	return all
}

func (c *cluster) everybody() []int { return append(c.peers(), nodetest.Outside) }

// cut drops what the victim sends to some, and what it receives from some.
func (c *cluster) cut(to, from []int) {
	for _, other := range to {
		c.Network.Cut(c.victim.Index, other)
	}
	for _, other := range from {
		c.Network.Cut(other, c.victim.Index)
	}
}
