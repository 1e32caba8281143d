package resp_test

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

// masterAt returns the node to which a node sends Sentinel clients, or -1.
func (c *cluster) masterAt(node int) int {
	address := texts(c.connect(plainPort, node).do("SENTINEL GET-MASTER-ADDR-BY-NAME any"))
	for i := range c.Servers {
		if slices.Equal(address, []string{fmt.Sprintf("n%d.test", i+1), "6379"}) {
			return i
		}
	}
	return -1
}

func TestSentinelNamesAdvertisedAddresses(t *testing.T) {
	configure := func(i int, cfg *config.Config) {
		switch i {
		case 0:
			cfg.AdvertiseRedis = "[2001:db8::1]:1234"
		case 2:
			cfg.RedisListen = ""
		}
	}
	withCluster(t, nodetest.Options{Shards: 1, Configure: configure}, func(t *testing.T, c *cluster) {
		first := fmt.Sprintf(`"ip" "2001:db8::1" "port" "1234" "runid" %q "flags"`, c.id(0))
		master := first + ` "master" "num-slaves" "0" "num-other-sentinels" "1"]`
		c.connect(plainPort, 0).want(
			"SENTINEL GET-MASTER-ADDR-BY-NAME jobs", `["2001:db8::1" "1234"]`, "SENTINEL MASTER jobs", `["name" "jobs" `+master,
			"SENTINEL MASTERS", `[["name" "mymaster" `+master+"]", "SENTINEL REPLICAS jobs", "[]", "SENTINEL FAILOVER jobs", "ERR unknown",
			"PUBLISH +switch-master m", "ERR",
		)
		c.connect(plainPort, 1).want("SENTINEL SENTINELS jobs", fmt.Sprintf(`[["name" %q %s "sentinel"]]`, c.id(0), first))
		c.connect(clusterPort, 2).want("SENTINEL MASTERS", "ERR this port")
	})
}

// The clients reach their node through the advice of a cordoned one, so their own has never been asked.
func TestSentinelClientsLeaveANodeThatIsCutOff(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		conn := c.Conn(c.leader(shardmap.SystemShard))
		defer conn.Close()
		c.eventually("the first node is cordoned", func() bool {
			request := &adminv1.CordonNodeRequest{Node: c.id(0), DurationUs: uint64(time.Hour.Microseconds())}
			_, err := adminv1.NewMaintenanceClient(conn).CordonNode(t.Context(), request)
			return err == nil
		})
		c.eventually("the cordoned node names another", func() bool { return c.masterAt(0) > 0 })
		lost := c.masterAt(0)
		other := 3 - lost
		c.lead("jobs", lost)
		idle, blocked := c.connect(plainPort, lost), c.connect(plainPort, lost)
		bystanders := []*session{c.connect(clusterPort, lost), c.connect(plainPort, 0), c.connect(plainPort, other)}
		blocked.send("BLPOP jobs 0\r\n")
		idle.wantBlocked(1)

		began := time.Now()
		c.Network.CutBoth(lost, 0)
		c.Network.CutBoth(lost, other)
		if rest := idle.rest() + blocked.rest(); rest != "" || time.Since(began) > 10*time.Second {
			t.Errorf("the clients were disconnected after %v, with %q", time.Since(began), rest)
		}
		time.Sleep(time.Second)
		c.connect(plainPort, lost).want("SENTINEL GET-MASTER-ADDR-BY-NAME any", "(nil)", "SENTINEL MASTERS", "[]", "SENTINEL MASTER any", "TRYAGAIN")
		if c.masterAt(0) != other || c.masterAt(other) != other {
			t.Errorf("the majority names the nodes %d and %d, want %d", c.masterAt(0), c.masterAt(other), other)
		}
		for _, s := range bystanders {
			s.want("PING", "PONG")
		}

		c.Network.HealBoth(lost, 0)
		c.Network.HealBoth(lost, other)
		time.Sleep(time.Minute)
		if got := c.masterAt(lost); got != lost {
			t.Errorf("after the partition, node %d names node %d", lost, got)
		}
	})
}

func TestSentinelClientsStayWhenOnlyGossipFails(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		follower := (c.leaderOf("k") + 1) % 3
		s := c.connect(plainPort, follower)
		s.wantCode("", "SENTINEL MASTERS")
		c.SilenceGossip(true)
		time.Sleep(time.Minute)
		if got := c.masterAt(follower); got != follower {
			t.Errorf("node %d names node %d", follower, got)
		}
		s.want("SET k v", "OK")
	})
}
