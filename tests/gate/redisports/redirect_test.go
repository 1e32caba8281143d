package redisports

import (
	"fmt"
	"slices"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// owner returns the address that CLUSTER SLOTS gives for a key.
func (s *session) owner(key string) string {
	for _, r := range s.do("CLUSTER SLOTS").Items {
		if slot := int64(slotOf(key)); r.Items[0].Int <= slot && slot <= r.Items[1].Int {
			return fmt.Sprintf("%s:%d", r.Items[2].Items[0].Text, r.Items[2].Items[1].Int)
		}
	}
	return "nobody"
}

// wantRoute requires that every running node sends cluster clients to one node, and serves plain ones.
func (c *cluster) wantRoute(key string, leader int) {
	c.t.Helper()
	for node, server := range c.Servers {
		if !server.Up() {
			continue
		}
		s, plain := c.connect(clusterPort, node), c.connect(plainPort, node)
		plain.want("SET "+key+" 1", "OK")
		if owner := s.owner(key); owner != clusterPort.of(leader) {
			c.t.Fatalf("%s says that %s owns %s, not %s", server.Name, owner, key, clusterPort.of(leader))
		}
		if node == leader {
			s.want("INCR "+key, "2")
			continue
		}
		for _, line := range []string{"INCR " + key, "GET " + key, "DEL " + key + " " + key, "APPEND " + key + " x", "EVAL " + writeScript + " 1 " + key} {
			s.want(line, movedTo(key, leader))
		}
		plain.want("GET "+key, `"1"`) // RP3
	}
}

func TestClientsLearnOfAllNodesIfOneOwnsAllSlots(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		c.lead(low, 0)
		s := c.connect(clusterPort, 1)
		wantListed := func(want int) {
			t.Helper()
			if got := len(s.do("CLUSTER SLOTS").Items[0].Items) - 2; got != want {
				t.Errorf("the first range has %d nodes, want %d", got, want)
			}
		}
		wantListed(3)
		s.want("READONLY", "OK")
		s.want("EXISTS "+low, "0")
		c.connect(clusterPort, 0).want("SET "+high+" v", "OK")
		s.want("DBSIZE", "1")
		s.want("READWRITE", "OK")
		s.want("EXISTS "+low, movedTo(low, 0))

		c.split(high)
		c.lead(high, 2)
		c.wantRoute(high, 2)
		wantListed(1)
		s.want("READONLY", "OK")
		s.want("EXISTS "+low, movedTo(low, 0))
	})
}

func TestRedirectsFollowTransfersSplitsMovesAndFailovers(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 4, Shards: 1}, func(t *testing.T, c *cluster) {
		nodes := []int{0, 1, 2, 3}
		spare := slices.IndexFunc(c.Servers, func(s *nodetest.Server) bool {
			_, has := c.recordOf(low).On(s.Node().Self().ID)
			return !has
		})
		voters := slices.Delete(nodes, spare, spare+1)
		for _, node := range voters[:2] {
			c.lead(low, node)
			c.wantRoute(low, node)
		}

		c.split(high)
		c.lead(high, voters[2])
		c.wantRoute(low, voters[1])
		c.wantRoute(high, voters[2])

		shard := c.recordOf(high).Shard
		_, err := c.adminAt(shardmap.SystemShard).MoveReplica(t.Context(), &adminv1.MoveReplicaRequest{Shard: uint64(shard), FromNode: c.id(voters[0]), ToNode: c.id(spare)})
		c.must(err)
		c.lead(high, spare)
		c.wantRoute(high, spare)

		// During the election, no client is sent to the node that has gone.
		c.Servers[spare].Crash(0, nil)
		time.Sleep(250 * time.Millisecond) // the topology from before the crash is no longer used
		for _, node := range voters {
			if reply := c.connect(clusterPort, node).do("SET " + high + " 1"); reply.Text != "OK" && reply.Text != movedTo(high, c.leaderOf(high)) {
				t.Errorf("during the election, node %d answered %s", node, reply)
			}
		}
		time.Sleep(time.Second)
		c.wantRoute(high, c.leaderOf(high))
	})
}

func TestALeaderWithoutTheClusterPortIsReachedThroughOthers(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1, Configure: func(i int, c *config.Config) {
		if i == 0 {
			c.RedisListen, c.RedisClusterListen = "", ""
		}
	}}, func(t *testing.T, c *cluster) {
		c.lead(low, 0)
		first, second := c.connect(clusterPort, 1), c.connect(clusterPort, 2)
		if owner := first.owner(low); owner != second.owner(low) || owner != clusterPort.of(1) && owner != clusterPort.of(2) {
			t.Errorf("the nodes name the owners %s and %s", owner, second.owner(low))
		}
		first.want("INCR "+low, "1")
		second.want("INCR "+low, "2")
	})
}

func TestOnlyThePlainPortTakesKeysOfSeveralSlots(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		const both = " " + low + " " + high
		c.connect(clusterPort, 0).want(
			"SET "+low+" 1", "OK", "MGET"+both, "CROSSSLOT", "DEL"+both, "CROSSSLOT", "RENAME"+both, "CROSSSLOT",
			"MSET "+low+" 2 "+high+" 2", "CROSSSLOT", "WATCH"+both, "CROSSSLOT", "EVAL return(1) 2"+both, "CROSSSLOT",
			"MULTI", "OK", "DEL"+both, "QUEUED", "EXEC", "CROSSSLOT",
		)
		c.connect(plainPort, 0).want(
			"MGET"+both, `["1" (nil)]`, "RENAME"+both, "OK", "MGET"+both, `[(nil) "1"]`,
			"MSETNX "+low+" 2 "+high+" 2", "0", "EXISTS"+both, "1", "MSET "+low+" 2 "+high+" 2", "OK",
			"WATCH"+both, "OK", "MULTI", "OK", "DEL"+both+both, "QUEUED", "INCR "+high, "QUEUED", "EXEC", "[2 1]",
			"DEL"+both+both, "1", "MSETNX "+low+" 3 "+high+" 3", "1",
		)
	})
}
