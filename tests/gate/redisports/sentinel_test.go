package redisports

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

const sentinelPort port = 26379

func withSentinelPort(i int, cfg *config.Config) { cfg.RedisSentinelListen = sentinelPort.of(i) }

func switched(from, to int) string {
	return fmt.Sprintf(`"+switch-master" "any n%d.test 6379 n%d.test 6379"]`, from+1, to+1)
}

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
		withSentinelPort(i, cfg)
		switch i {
		case 0:
			cfg.AdvertiseRedis, cfg.AdvertiseRedisSentinel = "[2001:db8::1]:1234", "outside.test:1"
		case 1:
			cfg.RedisListen, cfg.RedisSentinelNames = "", []string{"jobs"}
		case 2:
			cfg.RedisListen, cfg.RedisSentinelListen = "", ""
		}
	}
	withCluster(t, nodetest.Options{Shards: 1, Configure: configure}, func(t *testing.T, c *cluster) {
		master := func(name string, others int) string {
			return fmt.Sprintf(`["name" %q "ip" "2001:db8::1" "port" "1234" "runid" %q "flags" "master" "num-slaves" "0" `+
				`"num-other-sentinels" "%d" "quorum" "%d" "config-epoch" "1"]`, name, c.id(0), others, others+1)
		}
		c.connect(plainPort, 0).want(
			"SENTINEL GET-MASTER-ADDR-BY-NAME jobs", `["2001:db8::1" "1234"]`, "SENTINEL MASTER jobs", master("jobs", 0),
			"SENTINEL MASTERS", "["+master("mymaster", 0)+"]", "SENTINEL REPLICAS jobs", "[]", "SENTINEL FAILOVER jobs", "NOGOODSLAVE",
			"PUBLISH +switch-master m", "ERR",
		)
		s := c.connect(sentinelPort, 1)
		s.want(
			"SENTINEL SENTINELS jobs", fmt.Sprintf(`[["name" %q "ip" "outside.test" "port" "1" "runid" %[1]q "flags" "sentinel"]]`, c.id(0)),
			"SENTINEL MASTERS", "["+master("jobs", 1)+" "+master("mymaster", 1)+"]", "ROLE", `["sentinel" ["jobs" "mymaster"]]`,
			"PING", "PONG", "GET k", "ERR unknown", "MULTI", "ERR unknown", "PUBLISH news m", "ERR unknown",
		)
		if info := s.do("INFO").Text; !strings.Contains(info, "redis_mode:sentinel") || !strings.Contains(info, "master1:name=mymaster,status=ok") {
			t.Errorf("INFO is %s", info)
		}
		c.connect(clusterPort, 2).want("SENTINEL MASTERS", "ERR this port")
	})
}

func TestSentinelClientsLeaveANodeThatIsCutOff(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		cordoned := c.masterAt(0)
		if peers := c.connect(plainPort, 0).do("SENTINEL SENTINELS any").String(); strings.Count(peers, `"port" "6379"`) != 2 {
			t.Errorf("the other sentinels are %s", peers)
		}
		conn := c.Conn(c.leader(shardmap.SystemShard))
		defer conn.Close()
		c.eventually("the master is cordoned", func() bool {
			request := &adminv1.CordonNodeRequest{Node: c.id(cordoned), DurationUs: uint64(time.Hour.Microseconds())}
			_, err := adminv1.NewMaintenanceClient(conn).CordonNode(t.Context(), request)
			return err == nil
		})
		c.eventually("the cordoned node names another", func() bool { return c.masterAt(cordoned) != cordoned })
		lost := c.masterAt(cordoned)
		other := 3 - lost - cordoned
		c.lead("jobs", lost)
		idle, blocked := c.connect(plainPort, lost), c.connect(plainPort, lost)
		bystanders := []*session{c.connect(clusterPort, lost), c.connect(plainPort, cordoned), c.connect(plainPort, other)}
		blocked.send("BLPOP jobs 0\r\n")
		idle.wantBlocked(1)

		began := time.Now()
		c.Network.CutBoth(lost, cordoned)
		c.Network.CutBoth(lost, other)
		if rest := idle.rest() + blocked.rest(); rest != "" || time.Since(began) > 10*time.Second {
			t.Errorf("the clients were disconnected after %v, with %q", time.Since(began), rest)
		}
		time.Sleep(time.Second)
		c.connect(plainPort, lost).want("SENTINEL GET-MASTER-ADDR-BY-NAME any", "(nil)", "SENTINEL MASTERS", "[]", "SENTINEL MASTER any", "TRYAGAIN")
		c.wantMaster(other, cordoned, other)
		for _, s := range bystanders {
			s.want("PING", "PONG")
		}

		c.Network.HealBoth(lost, cordoned)
		c.Network.HealBoth(lost, other)
		time.Sleep(time.Minute)
		c.wantMaster(other, 0, 1, 2)
	})
}

// Each node has the only replica of one shard, so it leads that shard in any partition.
func TestSE1_SentinelClientsLeaveAMinorityThatLeadsAShard(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 3, ReplicationFactor: 1}, func(t *testing.T, c *cluster) {
		lost := c.masterAt(0)
		client := c.connect(plainPort, lost)
		client.want("PING", "PONG")
		c.Network.CutBoth(lost, (lost+1)%3)
		c.Network.CutBoth(lost, (lost+2)%3)
		c.eventually("the node names no master", func() bool { return c.masterAt(lost) == -1 })
		if rest := client.rest(); rest != "" {
			t.Errorf("the client was disconnected with %q", rest)
		}
	})
}

func (c *cluster) wantMaster(master int, at ...int) {
	c.t.Helper()
	for _, node := range at {
		if got := c.masterAt(node); got != master {
			c.t.Fatalf("node %d names node %d, want %d", node, got, master)
		}
	}
}

func TestSE3_BothPortsAnnounceANewMaster(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1, Configure: withSentinelPort}, func(t *testing.T, c *cluster) {
		for _, crash := range []bool{true, false} {
			old := c.masterAt(0)
			c.wantMaster(old, 1, 2)
			a, b := (old+1)%3, (old+2)%3
			listeners := []*session{c.connect(plainPort, a), c.connect(sentinelPort, b)}
			for i, s := range listeners {
				if replicas := s.do("SENTINEL REPLICAS any"); len(replicas.Items) != 2*i || strings.Contains(replicas.String(), c.id(old)) {
					t.Errorf("the replicas are %s", replicas)
				}
				s.wantCode("", "SUBSCRIBE +switch-master")
			}
			if crash {
				c.Servers[old].Crash(0, nil)
				time.Sleep(6 * time.Second)
			} else {
				c.must(c.Servers[old].Stop())
			}
			next := c.masterAt(a)
			for _, s := range listeners {
				s.wantEvent(`["message" ` + switched(old, next))
			}
			c.must(c.Servers[old].Start())
			time.Sleep(10 * time.Second)
			c.wantMaster(next, 0, 1, 2)
		}
	})
}

// wantEvent skips the events for mymaster, which may have had the same node.
func (s *session) wantEvent(want string) {
	s.t.Helper()
	got := s.receive().String()
	for strings.Contains(got, "mymaster ") {
		got = s.receive().String()
	}
	if got != want {
		s.t.Fatalf("received %s; want %s", got, want)
	}
}

func TestSentinelEventsNeedOnlyALogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := withPorts(nodetest.Options{Shards: 1, Configure: withSentinelPort})
		c := &cluster{Cluster: nodetest.StartSecure(t, o, roles()...), t: t}
		c.anonymous(sentinelPort, 0).want("SENTINEL MASTERS", "NOAUTH", "SUBSCRIBE +switch-master", "NOAUTH")
		root, plain, all := c.withCertificate("root", plainPort, 0), c.logIn(nil, "limited", plainPort, 0), c.logIn(nil, "limited", sentinelPort, 0)
		plain.want("PSUBSCRIBE *", "NOPERM")
		plain.wantCode("", "SUBSCRIBE +slave")
		plain.wantCode("", "SUBSCRIBE +switch-master")
		all.wantCode("", "PSUBSCRIBE *")
		address := func() string { return strings.Join(texts(root.do("SENTINEL GET-MASTER-ADDR-BY-NAME any")), " ") }
		old := address()
		root.want("PUBLISH secret m", "0", "SENTINEL FAILOVER any", "OK")
		event := fmt.Sprintf(`"+switch-master" "any %s %s"]`, old, address())
		plain.wantEvent(`["message" ` + event)
		all.wantEvent(`["pmessage" "*" ` + event)
		plain.wantEvent(fmt.Sprintf(`["message" "+slave" "slave %s %s @ any %s"]`, strings.Replace(old, " ", ":", 1), old, address()))
		root.do("PUBLISH +slave secret")
		if rest := plain.rest(); strings.Contains(rest, "secret") {
			t.Errorf("a user without the permission received %q", rest)
		}

		unannounced := strings.Repeat("x", 1000)
		root.want("SENTINEL FAILOVER "+unannounced, "OK")
		if rest := all.rest(); strings.Contains(rest, unannounced) { // it must be disconnected instead
			t.Errorf("received %q", rest)
		}
	})
}

func TestSentinelClientsStayWhenOnlyGossipFails(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1}, func(t *testing.T, c *cluster) {
		master := c.masterAt(0)
		s := c.connect(plainPort, (c.leaderOf("k")+1)%3)
		c.SilenceGossip(true)
		time.Sleep(time.Minute)
		c.wantMaster(master, 0, 1, 2)
		s.want("SET k v", "OK")
	})
}

func TestSentinelClientsGetNoEventsFromApplications(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *cluster) {
		listener, other := c.connect(plainPort, 0), c.connect(plainPort, 0)
		listener.wantCode("", "SUBSCRIBE +switch-master", "SUBSCRIBE +reboot", "SUBSCRIBE news")
		other.wantCode("", "SUBSCRIBE +reboot")
		c.connect(plainPort, 0).wantCode("", "PUBLISH +reboot m", "PUBLISH news m")
		listener.wantEvent(`["message" "news" "m"]`)
		other.wantEvent(`["message" "+reboot" "m"]`)
	})
}
