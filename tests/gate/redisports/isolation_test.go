package redisports

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/nodetest"
)

// withTwoHalves runs a test on two nodes that have one shard each, once from each side. Cutting their link
// leaves the node with the healthy hash tag, and without the lost one.
func withTwoHalves(t *testing.T, test func(c *cluster, node int, healthy, lost string)) {
	for _, tags := range [][2]string{{low, high}, {high, low}} {
		withCluster(t, nodetest.Options{Nodes: 2, ReplicationFactor: 1, Latency: hop}, func(_ *testing.T, c *cluster) {
			node := c.leaderOf(tags[0])
			c.connect(plainPort, node).want("SET "+tags[1]+" v", "OK")
			defer c.Network.HealBoth(0, 1)
			test(c, node, tags[0], tags[1])
		})
	}
}

// wantPromptly is want for commands that must not wait for any timeout.
func (s *session) wantPromptly(pairs ...string) {
	s.t.Helper()
	began := time.Now()
	s.want(pairs...)
	if took := time.Since(began); took > 100*time.Millisecond {
		s.t.Errorf("%.60q took %v of virtual time", pairs[0], took)
	}
}

// startEach sends a pipeline for each key on a connection of its own, as session.start does.
func (c *cluster) startEach(node int, keys []string, pairs ...string) (wait func()) {
	var waits []func()
	for _, key := range keys {
		waits = append(waits, c.connect(plainPort, node).start(forEach([]string{key}, pairs...)...))
	}
	return func() {
		for _, wait := range waits {
			wait()
		}
	}
}

// cutDuring cuts the link between two halves some time after requests were sent on separate connections.
func (c *cluster) cutDuring(node int, after time.Duration, pipelines [][]string, check func()) {
	var running sync.WaitGroup
	defer running.Wait()
	for _, lines := range pipelines {
		s := c.connect(plainPort, node)
		running.Go(func() { _, _ = s.try(lines...) }) // any outcome is allowed
		time.Sleep(time.Microsecond)
	}
	time.Sleep(after)
	c.Network.CutBoth(0, 1)
	defer c.Network.HealBoth(0, 1)
	time.Sleep(200 * time.Millisecond)
	check()
}

func TestGC6_PipelinedWritesLockNoKeyOfAHealthyShard(t *testing.T) {
	withTwoHalves(t, func(c *cluster, node int, healthy, lost string) {
		s := c.connect(plainPort, node)
		s.fill(healthy, 20)
		for after := hop / 2; after < 8*hop; after += hop {
			c.cutDuring(node, after, [][]string{forEach(numbered(20, healthy, lost), "SET $key v")}, func() {
				s.wantPromptly(forEach(numbered(20, healthy), "GET $key", `"v"`)...)
			})
			time.Sleep(time.Second)
		}
	})
}

func TestGC6_AScriptDoesNotDrawOthersIntoItsShards(t *testing.T) {
	withTwoHalves(t, func(c *cluster, node int, healthy, lost string) {
		s := c.connect(plainPort, node)
		s.want("SET "+healthy+"own v", "OK")
		first := evalOf("return 1", "2 "+healthy+" "+lost) // the other two queue up behind it
		local := evalOf("redis.call('SET', KEYS[2], 'v')", "2 "+healthy+" "+healthy+"own")
		remote := evalOf("redis.call('SET', ARGV[1], 'v')", "1 "+healthy+" "+lost)
		for after := hop / 2; after < 12*hop; after += hop {
			c.cutDuring(node, after, [][]string{{first}, {local}, {remote}}, func() {
				s.wantPromptly("GET "+healthy+"own", `"v"`)
			})
			time.Sleep(time.Second)
		}
	})
}

func TestGC6_ReadsDoNotWaitForTheShardsOfOtherConnections(t *testing.T) {
	withTwoHalves(t, func(c *cluster, node int, healthy, lost string) {
		c.Network.CutBoth(0, 1)
		defer c.startEach(node, numbered(8, lost), "GET "+healthy, "(nil)", "GET $key", "TRYAGAIN", "GET "+healthy, "(nil)")()
		time.Sleep(hop)
		c.connect(plainPort, node).wantPromptly(forEach(numbered(4, healthy), "EVAL_RO "+readScript+" 1 $key", "(nil)")...)
	})
}

func TestGC6_ACacheLeaseDoesNotDelayPipelinesOnOtherSlots(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.leaseAndFallSilent(low + "leased")
		keys := append(numbered(4, low, lower), low+"leased")
		defer c.connect(plainPort, 0).start(forEach(keys, "APPEND $key x", "1")...)()
		time.Sleep(hop)
		c.connect(plainPort, 0).wantPromptly(forEach(numbered(4, lower+"other"), "APPEND $key x", "1")...)
	})
}

func TestGC7_ScriptsOnASilentShardDoNotHoldTheQueueOfTheirFirstKey(t *testing.T) {
	for _, declared := range []string{"1", "2"} {
		withTwoHalves(t, func(c *cluster, node int, healthy, lost string) {
			c.Network.CutBoth(0, 1)
			script := evalOf("return redis.call('GET', KEYS[2] or ARGV[1])", declared+" "+healthy+" $key")
			defer c.startEach(node, numbered(20, lost), script, "TRYAGAIN")()
			time.Sleep(1500 * time.Millisecond)
			c.connect(plainPort, node).wantPromptly("APPEND "+healthy+" x", "1")
		})
	}
}

func TestASilentShardDoesNotStallOtherScripts(t *testing.T) {
	for _, prelude := range []string{"", "local large = string.rep('x', 2^20) "} {
		withTwoHalves(t, func(c *cluster, node int, healthy, lost string) {
			script, waiting := evalOf(prelude+"return redis.call('GET', ARGV[1])", "0 $key"), 200
			if prelude != "" {
				waiting = 10
			}
			c.Network.CutBoth(0, 1)
			defer c.startEach(node, numbered(waiting, lost), script, "TRYAGAIN")()
			time.Sleep(hop)
			c.connect(plainPort, node).wantPromptly(forEach([]string{healthy}, "EVAL return(1) 0", "1", script, "(nil)")...)
		})
	}
}

func TestMoreScriptsThanCanWaitForAShardAreAllServed(t *testing.T) {
	options := nodetest.Options{Shards: 1, Latency: hop, Configure: limitMemory}
	withCluster(t, options, func(t *testing.T, c *cluster) {
		script := evalOf("for i = 1, 3 do redis.pcall('INCR', ARGV[1]..':'..i) end return redis.call('INCR', ARGV[1]..':1')", "0 $key")
		c.startEach(0, numbered(150, low), script, "2")()
	})
}

func TestGC8_APopInDoubtHoldsNoOtherConnection(t *testing.T) {
	for _, pop := range []string{
		evalOf("return redis.call('LPOP', 'q')", "1 q"),
		evalOf("local e = redis.call('LINDEX', 'q', 0) redis.call('DEL', 'q') return e", "1 q"),
		"RPOPLPUSH q q",
	} {
		withOutsider(t, func(c *cluster, outsider, leader int) {
			c.connect(plainPort, outsider).want("RPUSH q a", "1")
			proposed := func() uint64 { return c.Servers[leader].Node().Store().Counters().EntriesProposed }
			before, began := proposed(), time.Now()
			var running sync.WaitGroup
			defer running.Wait()
			for i, request := range []string{evalOf("return 1", "1 q"), pop, evalOf("redis.call('RPUSH', 'q', 'b')", "1 q")} {
				s := c.connect(plainPort, outsider)
				running.Go(func() {
					replies, err := s.try(request)
					if took := time.Since(began); request != pop && took > 2*executor.Timeout {
						c.t.Errorf("script %d got %v, %v after %v", i, replies, err, took)
					}
				})
				time.Sleep(time.Microsecond)
			}
			for proposed() == before {
				time.Sleep(hop / 5)
			}
			c.withEachPeer(outsider, c.Network.CutBoth)
			time.Sleep(3 * executor.Timeout)
			c.withEachPeer(outsider, c.Network.HealBoth)
		})
	}
}

func TestGC8_MovesOfManyConnectionsShareCommits(t *testing.T) {
	for _, move := range []string{"RPOPLPUSH {q}wait {q}active", "BLMOVE {q}wait {q}active RIGHT LEFT 0"} {
		withCluster(t, nodetest.Options{Shards: 1, Latency: hop}, func(t *testing.T, c *cluster) {
			const workers = 50
			s := c.connect(plainPort, 0)
			s.want("RPUSH {q}wait"+strings.Repeat(" job", workers), strconv.Itoa(workers))
			entries := c.entriesOf(func() { c.startEach(0, numbered(workers, ""), move, `"job"`)() })
			if entries > workers/5 {
				t.Errorf("%d calls of %s took %d log entries", workers, move, entries)
			}
			s.want("LLEN {q}wait", "0", "LLEN {q}active", strconv.Itoa(workers))
		})
	}
}

func TestAnExpensiveReadFailsAlone(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Configure: func(_ int, c *config.Config) { c.MaxClientMemory = 72 * mib }}, func(t *testing.T, c *cluster) {
		s, entry := c.connect(plainPort, 0), strings.Repeat("x", mib)
		streams := numbered(5, low)
		for i := range 15 {
			s.want("RPUSH "+low+" "+entry, strconv.Itoa(i+1))
		}
		s.want("LRANGE "+low+" 0 -1", "TOOLARGE the command would", "LLEN "+low, "15")
		// Finding the last entries of these streams takes more than one budget.
		s.want(forEach(streams, "XADD $key 1"+strings.Repeat(" f "+entry, 3), `"1-0"`)...)
		s.want(fmt.Sprint("XREAD BLOCK 1 STREAMS ", strings.Join(slices.Concat(streams, slices.Repeat([]string{"$"}, 5)), " ")), "(nil)")
	})
}

func TestAReadIsNotRefusedForTheMemoryOfItsPipeline(t *testing.T) {
	withSmallMemory(t, func(t *testing.T, c *cluster) {
		s, element := c.connect(clusterPort, 0), strings.Repeat("x", mib)
		s.want(forEach([]string{low, low, high, high}, "RPUSH $key "+element, "$n")...)
		for _, reply := range s.pipeline("LRANGE "+low+" 0 -1", "LRANGE "+high+" 0 -1") {
			if len(reply.Items) != 2 {
				t.Errorf("the reply is %.200s", reply)
			}
		}
	})
}
