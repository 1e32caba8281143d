package lifecycle

import (
	"fmt"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/respclient"
)

const (
	redisPort = ".test:6379"
	keys      = 8
	// quietTime lets idle streams end, and lets the nodes notice that others are gone.
	quietTime = 2 * time.Minute
)

// agingCluster has three nodes that stay, while other nodes and shards come and go.
type agingCluster struct {
	*nodetest.Cluster
	t       *testing.T
	staying []*nodetest.Server
	kv      *client.Client // It stays too.
	gone    departed
}

func TestP9_ReplacedNodesLeaveNothingBehind(t *testing.T) {
	replacements := testtier.Pick(t, 2, 2, 20)
	synctest.Test(t, func(t *testing.T) {
		c := startAgingCluster(t)
		// The first round also starts what the nodes only start on demand.
		c.loseFounder()
		c.replaceNode(true)
		c.useEveryLink()
		first := c.settle()

		for i := range replacements {
			c.replaceNode(i%3 != 1)
		}
		last := c.settle()
		t.Logf("there were %d goroutines at first, and %d after %d replacements", first, last, replacements)
		if last > first {
			t.Errorf("the goroutines grew from %d to %d", first, last)
		}
		// The walk takes no locks, because all other goroutines are blocked. The race detector cannot
		// know that, and would report each of their later writes.
		if !raceDetector {
			c.wantNoDepartedEntries()
		}

		dials := c.Network.Dials()
		time.Sleep(10 * time.Second)
		if more := c.Network.Dials() - dials; more > 0 {
			t.Errorf("the nodes dialed %d times in ten idle seconds", more)
		}
	})
}

func (c *agingCluster) wantNoDepartedEntries() {
	for _, s := range c.staying {
		for table, entries := range c.gone.entriesIn(s.Node()) {
			c.t.Errorf("%s has %d entries for removed nodes or shards in %s", s.Name, entries, table)
		}
	}
	for table, entries := range c.gone.entriesIn(c.kv) {
		c.t.Errorf("the client has %d entries for removed nodes or shards in %s", entries, table)
	}
}

func startAgingCluster(t *testing.T) *agingCluster {
	configure := func(_ int, cfg *config.Config) {
		cfg.RepairAfter = 10 * time.Second
		cfg.RedisListen = cfg.Name + redisPort
	}
	c := nodetest.Start(t, nodetest.Options{Nodes: 4, Logger: nodetest.Logger(), Configure: configure})
	gone := departed{nodes: make(map[shardmap.NodeID]bool), shards: make(map[shardmap.ShardID]bool)}
	kv, err := client.Open(t.Context(), c.Servers[0].Address(), client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = kv.Close() })
	return &agingCluster{Cluster: c, t: t, staying: c.Running()[:3], kv: kv, gone: gone}
}

// replaceNode adds a node and a shard, lets the node lead, and then removes both.
func (c *agingCluster) replaceNode(crash bool) {
	t := c.t
	const shard = shardmap.SystemShard + 1
	joined := c.JoinNode(t, c.staying[0])
	c.PlaceOn(t, shard, c.staying[0], c.staying[1], joined)
	c.LeadBy(t, shard, c.staying[0])
	c.useNode(c.staying[0])
	c.LeadBy(t, shard, joined)
	split, err := c.Split(t, &adminv1.SplitShardRequest{Shard: uint64(shard)})
	if err != nil {
		t.Fatal(err)
	}
	c.AwaitServed(t)
	for _, s := range c.Running() {
		c.useNode(s)
	}
	_, err = c.Merge(t, &adminv1.MergeShardRequest{Shard: uint64(shard)})
	if err != nil {
		t.Fatal(err)
	}
	c.gone.shards[shardmap.ShardID(split.GetChild().GetShard())] = true

	if crash {
		joined.Crash(0, nil)
		c.useNode(c.staying[2]) // It finds the leader silent.
	} else {
		c.PlaceOn(t, shard, c.staying...)
		nodetest.StopNodes(t, joined)
	}
	c.remove(joined)
}

// loseFounder removes one of the nodes that have formed the cluster, whose addresses stay in its plan.
func (c *agingCluster) loseFounder() {
	founder := c.Servers[len(c.staying)]
	founder.Crash(0, nil)
	c.remove(founder)
}

// remove first waits for the repairs, since every attempt to remove a node interrupts them.
func (c *agingCluster) remove(s *nodetest.Server) {
	id := s.Node().Self().ID
	onNode := func(rec shardmap.Record) bool {
		_, holds := rec.On(id)
		return holds
	}
	nodetest.Await(c.t, s.Name+" has no replicas", func() bool {
		return !slices.ContainsFunc(c.staying[0].Node().Map().Records(), onNode)
	})
	nodetest.Await(c.t, s.Name+" is removed", func() bool {
		return c.Leader(shardmap.SystemShard) != nil && c.RemoveNode(c.t, s) == nil
	})
	c.gone.nodes[id] = true
}

// useEveryLink makes each staying node forward requests to each other one. Otherwise a later election
// could open a stream between two of them for the first time.
func (c *agingCluster) useEveryLink() {
	for _, leader := range c.staying {
		c.LeadBy(c.t, shardmap.SystemShard+1, leader)
		for _, s := range c.staying {
			c.useNode(s)
		}
	}
}

// useNode sends requests for all shards through one node.
func (c *agingCluster) useNode(s *nodetest.Server) {
	conn := c.Conn(s.Index)
	defer conn.Close()
	kv := nodetest.NewClient(c.t, conn)
	redis := respclient.New(c.Dial, s.Name+redisPort)
	defer redis.Close()
	for i := range keys {
		key := fmt.Sprint("key", i)
		kv.MustPut(key, "v")
		kv.WantValue(key, "v")
		c.useClient(key)
		for _, command := range [][]string{
			{"MSET", key, "v", "other", "v"},
			{"MGET", key, "other"},
			{"EVAL", "return redis.call('GET', KEYS[1])", "1", key},
			{"BLPOP", "list" + key, "0.01"},
			{"PUBLISH", key, "v"},
		} {
			reply, err := redis.Do(c.t.Context(), command...)
			if err != nil || reply.Code() != "" {
				c.t.Fatalf("%v on %s: %v, %v", command, s.Name, reply, err)
			}
		}
	}
}

func (c *agingCluster) useClient(key string) {
	_, err := c.kv.Put(c.t.Context(), key, []byte("v"))
	if err != nil {
		c.t.Fatal(err)
	}
	_, err = c.kv.Get(c.t.Context(), key, client.FromFollower())
	if err != nil {
		c.t.Fatal(err)
	}
}

// settle waits until the cluster is quiet, and returns the number of goroutines. It keeps the client's
// streams in use, since idle ones are closed with all their state.
func (c *agingCluster) settle() int {
	for range quietTime / (10 * time.Second) {
		for i := range keys {
			c.useClient(fmt.Sprint("key", i))
		}
		time.Sleep(10 * time.Second)
	}
	synctest.Wait()
	return c.countGoroutines()
}

// countGoroutines leaves out idle workers. A pool keeps as many as have ever run at once, up to its limit.
func (c *agingCluster) countGoroutines() int {
	var stacks strings.Builder
	err := pprof.Lookup("goroutine").WriteTo(&stacks, 2)
	if err != nil {
		c.t.Fatal(err)
	}
	const header = "]:\n" // It ends the line before a goroutine's innermost function.
	all := strings.Count(stacks.String(), header)
	idle := strings.Count(stacks.String(), header+modulePath+"internal/workers.")
	return all - idle
}
