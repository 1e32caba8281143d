package redisports

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

// writeKinds has one pipeline for each way in which a write reaches its shard. Each adds one to its key.
func writeKinds(tag, outcome string) [][]string {
	reply := func(success string) string { return cmp.Or(outcome, success) }
	return [][]string{
		{"INCR " + tag + "0", reply("1")},
		{"MULTI", "OK", "INCR " + tag + "1", "QUEUED", "EXEC", reply("[1]")},
		{"EVAL " + incrementScript + " 1 " + tag + "2", reply("1")},
	}
}

func valuesOf(tag string) string { return "MGET " + tag + "0 " + tag + "1 " + tag + "2" }

// startWrites sends writeKinds to a node, each on a connection of its own.
func (c *cluster) startWrites(p port, node int, tag, outcome string) (wait func()) {
	var waits []func()
	for _, pairs := range writeKinds(tag, outcome) {
		waits = append(waits, c.connect(p, node).start(pairs...))
	}
	return func() {
		c.t.Helper()
		for _, wait := range waits {
			wait()
		}
	}
}

func TestAWriteWhoseAnswerIsLostIsAppliedOnce(t *testing.T) {
	for name, fault := range map[string]func(*cluster){
		"the connection breaks": func(c *cluster) { c.Network.Reset(0) },
		"the leader crashes":    func(c *cluster) { c.Servers[0].Crash(0, nil) },
		"the link stays down":   func(c *cluster) { time.Sleep(2 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
				c.lead(low, 0)
				// The followers hold the writes back until the script has read its key.
				c.Servers[1].HangLog()
				c.Servers[2].HangLog()
				wait := c.startWrites(plainPort, 1, low, "")
				time.Sleep(50 * time.Millisecond)
				c.Network.Cut(0, 1)
				c.Servers[1].Unhang()
				c.Servers[2].Unhang()
				time.Sleep(50 * time.Millisecond)
				observer := c.connect(plainPort, 2)
				observer.want(valuesOf(low), `["1" "1" "1"]`)
				fault(c)
				c.Network.Heal(0, 1)
				wait()
				observer.want(valuesOf(low), `["1" "1" "1"]`)
			})
		})
	}
}

func TestRP3_AWriteThatLosesItsQuorumIsNotToBeRetried(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		for _, node := range []int{0, 1} { // the leader, and one that forwards
			tag := fmt.Sprintf("{%d}", node)
			for _, pairs := range writeKinds(tag, "OUTCOMEUNKNOWN") {
				c.lead(tag, 0)
				c.Servers[1].HangLog()
				c.Servers[2].HangLog()
				c.connect(plainPort, node).want(pairs...)
				c.Servers[1].Unhang()
				c.Servers[2].Unhang()
			}
			// The leader stays, so a read need not wait for the last write. A later write does.
			c.connect(plainPort, node).want("SET "+tag+"barrier 1", "OK", valuesOf(tag), `["1" "1" "1"]`)
		}
	})
}

func TestRP3_AWriteThatFindsNoQuorumMayBeRetried(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		c.Servers[1].Crash(0, nil)
		c.Servers[2].Crash(0, nil)
		time.Sleep(5 * time.Second)
		c.startWrites(plainPort, 0, low, "TRYAGAIN")()
		c.startWrites(clusterPort, 0, low, "TRYAGAIN")()
		c.must(c.Servers[2].Start())
		c.leaderOf(low)
		c.connect(plainPort, 0).want(valuesOf(low), "[(nil) (nil) (nil)]")
	})
}

// withLostShard runs a test on the node that has the shard of low, after that of high has gone.
func withLostShard(t *testing.T, test func(*testing.T, *cluster, int)) {
	withCluster(t, nodetest.Options{Nodes: 2, ReplicationFactor: 1}, func(t *testing.T, c *cluster) {
		node := c.leaderOf(low)
		c.connect(plainPort, node).want("SET "+low+" v", "OK", "SET "+high+" v", "OK")
		c.Servers[1-node].Crash(0, nil)
		synctest.Wait()
		test(t, c, node)
	})
}

func TestRP3_ADeleteThatMeetsALostShardCanBeRetried(t *testing.T) {
	withLostShard(t, func(t *testing.T, c *cluster, node int) {
		c.connect(plainPort, node).want(
			"DEL "+high+" "+low, "TRYAGAIN",
			"MGET "+high+" "+low, "TRYAGAIN",
			"EXISTS "+low, "1",
			"FLUSHALL", "TRYAGAIN",
			"FLUSHDB", "TRYAGAIN nothing was flushed",
			"EXISTS "+low, "1",
			"DBSIZE", "TRYAGAIN",
		)
	})
}

func TestKeysCanBeDeletedAndReadWhenTheDiskIsAlmostFull(t *testing.T) {
	const lowSpace = 16 << 20
	var disk *quotafs.FS
	withCluster(t, nodetest.Options{
		Nodes:     1,
		Configure: func(_ int, c *config.Config) { c.LowSpace, c.BallastSize = lowSpace, 1<<20 },
		WrapDisk: func(_ int, fs vfs.FS) vfs.FS {
			var err error
			if disk, err = quotafs.New(fs, "/data", 16*lowSpace); err != nil {
				t.Error(err)
			}
			return disk
		},
	}, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.want("MSET "+low+"1 v "+low+"2 v "+low+" v "+high+" v", "OK")
		disk.FillUp(lowSpace - 1<<20)
		c.eventually("puts are refused", func() bool { return strings.HasPrefix(s.do("SET k v").Text, "OOM") })
		s.want("MSET "+low+" w "+high+" w", "OOM", "MGET "+low+" "+high, `["v" "v"]`, "DEL "+low+"1 "+low+"2", "2", "DEL "+low+" "+high, "2")
		s.want("FLUSHALL", "OK")
	})
}

func TestAPipelineEndsSoonAfterItsClientHasGone(t *testing.T) {
	withLostShard(t, func(t *testing.T, c *cluster, node int) {
		s := c.connect(plainPort, node)
		s.send(strings.Repeat("SET "+high+" v\r\nINCR "+low+"n\r\n", 20))
		time.Sleep(time.Second)
		s.raw.Close()
		time.Sleep(time.Minute)
		if n, _ := strconv.Atoi(c.connect(plainPort, node).do("GET " + low + "n").Text); n > 2 {
			t.Errorf("%d writes were started long after the client had closed its connection", n)
		}
	})
}

func TestANodeWithoutAClusterSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{Cluster: nodetest.New(t, withPorts(nodetest.Options{Nodes: 1})), t: t}
		c.must(c.Servers[0].Start())
		for _, line := range []string{
			"SET k v", "GET k", "SCAN 0", "FLUSHALL", "SELECT 1", "MOVE k 1", "PUBLISH c m", "SUBSCRIBE c", "PUBSUB CHANNELS",
			"HSET k f v", "SUNION a b", "RENAME a b", "MEMORY USAGE k", "BLPOP k 1", "XREADGROUP GROUP g c BLOCK 1 STREAMS k >",
			"CONFIG SET notify-keyspace-events Ex",
		} {
			if reply := c.connect(plainPort, 0).do(line); !strings.Contains(reply.Text, "does not belong to a cluster yet") {
				t.Errorf("%s: got %v", line, reply)
			}
		}
	})
}
