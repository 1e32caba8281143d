package placement

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/manual"
	"github.com/ringfort/ringfort/tests/respclient"
)

// linkBound is how long the cluster may take to work around a faulty link.
const linkBound = 30 * time.Second

// network is a cluster whose first node leads a shard, and is about to get faulty links.
type network struct {
	*nodetest.Cluster
	t *testing.T
}

func withNetwork(t *testing.T, o nodetest.Options, test func(*testing.T, network)) {
	synctest.Test(t, func(t *testing.T) {
		o.Logger = nodetest.Logger()
		o.Production = true
		o.Shards = max(3, o.Shards)
		o.Configure = func(i int, c *config.Config) {
			nodetest.WithAdmin(i, c)
			c.RedisListen = c.Name + ".test:7701"
			c.HTTPListen = c.Name + ".test:7601"
			c.SplitBytes = 0
			c.RepairAfter = 15 * time.Second
		}
		n := network{nodetest.Start(t, o), t}
		if len(n.Servers) == 3 {
			n.LeadBy(t, shardmap.SystemShard+1, n.Servers[0])
			n.LeadBy(t, shardmap.SystemShard, n.Servers[2])
		}
		time.Sleep(10 * time.Second)
		test(t, n)
	})
}

// impair sets the impairments of all links to and from the first node.
func (n network) impair(inbound, outbound nodetest.Impairment) {
	for _, peer := range n.Servers[1:] {
		n.Network.Impair(peer.Index, 0, inbound)
		n.Network.Impair(0, peer.Index, outbound)
	}
}

// write puts large values through some nodes for a while, and returns how many puts have failed.
func (n network) write(length time.Duration, through ...int) (failed int) {
	var mu sync.Mutex
	var writers sync.WaitGroup
	for _, node := range through {
		conn := n.Conn(node)
		writers.Go(func() {
			defer conn.Close()
			for i, end := 0, time.Now().Add(length); time.Now().Before(end); i++ {
				ctx, cancel := context.WithTimeout(n.t.Context(), 2*time.Second)
				_, err := kvv1.NewKVClient(conn).Put(ctx, &kvv1.PutRequest{Key: fmt.Append(nil, "k", i%20), Value: make([]byte, 6000)})
				cancel()
				if err != nil {
					mu.Lock()
					failed++
					mu.Unlock()
				}
				time.Sleep(130 * time.Millisecond)
			}
		})
	}
	writers.Wait()
	return failed
}

// findings returns the problems and warnings that kvctl would print.
func (n network) findings() string {
	dial := func(ctx context.Context, node *kvv1.NodeInfo) (views.Contact, error) {
		conn := n.Conn(slices.IndexFunc(n.Servers, func(s *nodetest.Server) bool { return s.Name == node.GetName() }))
		n.t.Cleanup(func() { _ = conn.Close() })
		admin := adminv1.NewAdminClient(conn)
		status, err := admin.NodeStatus(ctx, &adminv1.NodeStatusRequest{})
		return views.Contact{Status: status, Admin: admin, Close: func() {}}, err
	}
	first, err := views.Ask(n.t.Context(), n.Client(n.t, 2))
	if err != nil {
		n.t.Fatal(err)
	}
	report := health.Diagnose(views.Network{Dial: dial}.Combine(n.t.Context(), first), time.Now())
	var text strings.Builder
	for _, p := range slices.Concat(report.Problems, report.Warnings) {
		fmt.Fprintf(&text, "%s: %s; %s\n", p.Code, p.What, p.Hint)
	}
	return text.String()
}

func (n network) wantIn(text string, parts ...string) {
	n.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			n.t.Errorf("%q is missing in:\n%.2000s", part, text)
		}
	}
}

func (n network) wantServing(want ...bool) {
	n.t.Helper()
	for i := range want {
		n.WantGRPCHealth(n.t, i, want[i])
		for _, path := range []string{"/readyz", "/primary"} {
			if code, body := n.HTTPGet(n.t, i, path+"?serving"); (code == http.StatusOK) != want[i] {
				n.t.Errorf("%s?serving of node %d answers %d %s", path, i+1, code, body)
			}
			if code, body := n.HTTPGet(n.t, i, path); code != http.StatusOK {
				n.t.Errorf("the released probe %s of node %d answers %d %s", path, i+1, code, body)
			}
		}
	}
}

func (n network) wantNoFindings() {
	n.t.Helper()
	if found := n.findings(); found != "" {
		n.t.Errorf("the status reports:\n%s", found)
	}
}

func TestLH1_LH6_LeadersAndClientsLeaveANodeWithBadLinks(t *testing.T) {
	const down, slow = `ringfort_peer_link_up{peer="n1"} 0`, `ringfort_peer_link_slow{peer="n1"} 1`
	type impairment = nodetest.Impairment
	for name, tc := range map[string]struct {
		inbound, outbound impairment
		finding, metric   string
		tier              testtier.Tier
	}{
		"large packets do not arrive": {inbound: impairment{MTU: 4000}, finding: "large ones do not", metric: down},
		"large packets do not leave":  {outbound: impairment{MTU: 4000}, finding: "large ones do not", tier: testtier.Soak},
		"its port is blocked":         {inbound: impairment{PortBlocked: true}, finding: "n2 cannot connect to n1", metric: down},
		"low bandwidth":               {outbound: impairment{BytesPerSecond: 20_000}, finding: "link_slow: the network from n1 to n2", tier: testtier.Soak},
		"loss":                        {outbound: impairment{LossPercent: 20}, finding: "kept off n1 because its network", metric: slow},
	} {
		t.Run(name, func(t *testing.T) {
			testtier.Require(t, tc.tier)
			withNetwork(t, nodetest.Options{}, func(t *testing.T, n network) {
				n.impair(tc.inbound, tc.outbound)
				n.write(linkBound, 0, 1, 2)
				// The verdict must outlast the traffic that has caused it.
				if failed := n.write(50*time.Second, 1, 2); failed > 0 || leadsAny(n.Cluster, n.Servers[0]) {
					t.Errorf("%d puts through healthy nodes have failed, or n1 still leads", failed)
				}
				n.wantServing(false, true, true)
				n.wantIn(n.findings(), tc.finding)
				_, metrics := n.HTTPGet(t, 2, "/metrics")
				n.wantIn(metrics, tc.metric, `ringfort_peer_link_up{peer="n2"} 1`)

				n.impair(impairment{}, impairment{})
				time.Sleep(2 * linkBound)
				n.wantServing(true, true, true)
				n.wantNoFindings()
			})
		})
	}
}

func TestLH1_LeadersLeaveASingleLinkThatFlapsOrIsSlow(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	for finding, impairment := range map[string]nodetest.Impairment{
		"keeps failing":         {FlapEvery: 2500 * time.Millisecond},
		"from n1 to n2 is slow": {BytesPerSecond: 80_000},
	} {
		withNetwork(t, nodetest.Options{}, func(t *testing.T, n network) {
			n.Network.Impair(0, 1, impairment)
			n.write(linkBound, 0, 1, 2)
			if failed := n.write(40*time.Second, 0, 1, 2); failed > 0 || leadsAny(n.Cluster, n.Servers[0]) || leadsAny(n.Cluster, n.Servers[1]) {
				t.Errorf("%s: %d puts have failed, or an end of the link still leads", finding, failed)
			}
			n.wantServing(true, true, true)
			findings := n.findings()
			n.wantIn(findings, finding)
			if impairment.BytesPerSecond > 0 {
				message := strings.ReplaceAll(findings, "link_slow: ", "")
				if err := manual.Check("network-slow-link", message); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

func TestLH6_ANodeWithOneConnectionLeftYieldsButARingDoesNot(t *testing.T) {
	for _, tc := range []struct {
		blocked [][2]int
		yields  bool
	}{
		{[][2]int{{0, 1}, {1, 0}, {2, 0}}, true},
		{[][2]int{{0, 1}, {1, 2}, {2, 0}}, false},
	} {
		withNetwork(t, nodetest.Options{}, func(t *testing.T, n network) {
			for _, ends := range tc.blocked {
				n.Network.Impair(ends[0], ends[1], nodetest.Impairment{PortBlocked: true})
			}
			time.Sleep(linkBound)
			for range 10 {
				if leads := n.Leader(shardmap.SystemShard+1) == n.Servers[0]; leads == tc.yields {
					t.Fatalf("with %v blocked, n1 leads: %t", tc.blocked, leads)
				}
				time.Sleep(3 * time.Second)
			}
		})
	}
}

// wantNoElections watches a shard for some time.
func (n network) wantNoElections(shard shardmap.ShardID) {
	n.t.Helper()
	g, _ := n.Servers[0].Node().Store().Group(shard)
	before := g.Status().Term
	time.Sleep(2 * linkBound)
	if after := g.Status().Term; after != before {
		n.t.Errorf("the term of shard %d has risen from %d to %d", shard, before, after)
	}
}

func TestLH6_ANodeKeepsAShardThatHasNoQuorumWithoutIt(t *testing.T) {
	withNetwork(t, nodetest.Options{Nodes: 5}, func(t *testing.T, n network) {
		shard := shardmap.SystemShard + 1
		holders, _ := n.Holders(shard)
		for holders[0].Index != 0 {
			shard++
			holders, _ = n.Holders(shard)
		}
		if _, err := n.SetSetting(t.Context(), "repair-after", "0s"); err != nil {
			t.Fatal(err)
		}
		n.LeadBy(t, shard, holders[0])
		if err := holders[1].Stop(); err != nil {
			t.Fatal(err)
		}
		n.impair(nodetest.Impairment{PortBlocked: true}, nodetest.Impairment{})
		n.wantNoElections(shard)
		n.wantServing(true)
	})
}

func TestLH7_NoRepairMovesAShardThatOnlyTheBlockedNodeCanLead(t *testing.T) {
	withNetwork(t, nodetest.Options{Nodes: 4, ReplicationFactor: 1}, func(t *testing.T, n network) {
		n.PlaceOn(t, shardmap.SystemShard, n.Servers[0])
		n.impair(nodetest.Impairment{PortBlocked: true}, nodetest.Impairment{})
		n.wantNoElections(shardmap.SystemShard)
	})
}

func TestSL4_ASlowLinkSendsNoLeadersToASlowNode(t *testing.T) {
	withNetwork(t, nodetest.Options{WrapDisk: nodetest.BenchmarkDisk}, func(t *testing.T, n network) {
		n.Servers[2].SlowLog(100 * time.Millisecond)
		n.Network.Impair(0, 1, nodetest.Impairment{BytesPerSecond: 60_000})
		n.write(linkBound, 0, 1)
		n.wantNoElections(shardmap.SystemShard + 1)
		n.wantIn(n.findings(), "from n1 to n2 is slow", "kept off n3")
	})
}

func TestLH7_ABlackHoleIsRepairedAlthoughMostLinksAreIdle(t *testing.T) {
	withNetwork(t, nodetest.Options{Nodes: 7, Shards: 7}, func(t *testing.T, n network) {
		n.impair(nodetest.Impairment{MTU: 4000}, nodetest.Impairment{})
		n.write(linkBound, 1)
		time.Sleep(3 * linkBound)
		for _, rec := range n.Servers[1].Node().Map().Records() {
			if _, held := rec.On(n.Servers[0].Node().Self().ID); held {
				t.Errorf("shard %d keeps its replica on n1", rec.Shard)
			}
		}
		n.wantServing(false, true, true)
	})
}

func TestLH2_DistanceAndALittleLossAreNoFault(t *testing.T) {
	withNetwork(t, nodetest.Options{Latency: 25 * time.Millisecond}, func(t *testing.T, n network) {
		nodetest.EachLink(n.Servers, n.Servers, func(from, to int) { n.Network.Impair(from, to, nodetest.Impairment{LossPercent: 1}) })
		for range 6 {
			n.write(5*time.Second, 0)
			if found := n.findings(); strings.Contains(found, "node_slow") {
				t.Fatal(found)
			}
		}
	})
}

func TestLH4_LH5_ANodeThatIsCutOffSaysSoAndRefusesQuickly(t *testing.T) {
	withNetwork(t, nodetest.Options{}, func(t *testing.T, n network) {
		redis := respclient.New(n.Dial, "n1.test:7701")
		defer redis.Close()
		cut := func() { nodetest.EachLink(n.Servers[:1], n.Servers[1:], n.Network.CutBoth) }
		heal := func() { nodetest.EachLink(n.Servers[:1], n.Servers[1:], n.Network.HealBoth) }

		cut()
		time.AfterFunc(4500*time.Millisecond, heal)
		time.Sleep(2 * time.Second)
		n.wantServing(true, true, true)
		if reply, err := redis.Do(t.Context(), "SET", "k", "v"); err != nil || reply.Text != "OK" {
			t.Errorf("a write during a short partition returns %q, %v", reply.Text, err)
		}
		time.Sleep(time.Second)

		cut()
		time.Sleep(8 * time.Second)
		n.wantServing(false, true, true)
		dial := func(ctx context.Context, _, address string) (net.Conn, error) { return n.Dial(ctx, address) }
		web := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
		for url, want := range map[string]int{
			"n1.test:7601/readyz": 200, "n1.test:7601/readyz?serving": 503, "n1.test:7601/primary?serving": 503, "n2.test:7601/primary?serving": 200,
		} {
			if response, err := web.Head("http://" + url); err != nil || response.StatusCode != want {
				t.Errorf("%s answers %v, %v", url, response, err)
			}
		}
		began := time.Now()
		if reply, err := redis.Do(t.Context(), "SET", "k", "v"); err != nil || reply.Code() != "TRYAGAIN" || time.Since(began) > time.Second {
			t.Errorf("after %v, SET returns %q, %v", time.Since(began), reply.Text, err)
		}
		began = time.Now()
		if _, err := n.Client(t, 0).KVClient.Put(t.Context(), &kvv1.PutRequest{Key: []byte("k")}); err == nil || time.Since(began) > time.Second {
			t.Errorf("after %v, Put returns %v", time.Since(began), err)
		}
		heal()
		time.Sleep(time.Second)
		n.wantServing(true, true, true)
	})
}

func TestLH4_ABlockedNodeThatLeadsEverythingTakesNoOtherOutOfService(t *testing.T) {
	withNetwork(t, nodetest.Options{}, func(t *testing.T, n network) {
		for _, rec := range n.Servers[0].Node().Map().Records() {
			n.LeadBy(t, rec.Shard, n.Servers[0])
		}
		n.impair(nodetest.Impairment{PortBlocked: true}, nodetest.Impairment{})
		var writer sync.WaitGroup
		writer.Go(func() { n.write(linkBound, 1, 2) })
		defer writer.Wait()
		for range 4 * linkBound / time.Second {
			time.Sleep(time.Second / 4)
			for _, healthy := range []int{1, 2} {
				if code, body := n.HTTPGet(t, healthy, "/readyz?serving"); code != http.StatusOK {
					t.Fatalf("node %d answers %d %s", healthy+1, code, body)
				}
			}
		}
		n.wantServing(false)
	})
}

func TestLH7_ANodeWhoseDataPortIsBlockedIsRepaired(t *testing.T) {
	withNetwork(t, nodetest.Options{Nodes: 4}, func(t *testing.T, n network) {
		n.impair(nodetest.Impairment{PortBlocked: true}, nodetest.Impairment{PortBlocked: true})
		time.Sleep(time.Minute)
		for _, rec := range n.Servers[1].Node().Map().Records() {
			if _, held := rec.On(n.Servers[0].Node().Self().ID); held || len(rec.Replicas) != 3 {
				t.Errorf("shard %d has the replicas %v", rec.Shard, rec.Replicas)
			}
		}
		n.wantServing(false, true, true, true)
		status, err := n.Client(t, 1).ClusterStatus(t.Context(), &adminv1.ClusterStatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
		n.wantIn(fmt.Sprint(health.Diagnose(status, time.Now()).Problems), "the firewall admits the other nodes to "+n.Servers[0].Address())

		n.impair(nodetest.Impairment{}, nodetest.Impairment{})
		time.Sleep(2 * linkBound)
		n.wantServing(true, true, true, true)
		n.wantNoFindings()
	})
}

func TestBlockedGossipIsReportedAndHidesNoNewAddress(t *testing.T) {
	withNetwork(t, nodetest.Options{}, func(t *testing.T, n network) {
		n.SilenceGossip(true)
		time.Sleep(linkBound)
		n.wantIn(n.findings(), "gossip_blocked: n1 is connected to n2 and n3")
		if err := n.Servers[0].Stop(); err != nil {
			t.Fatal(err)
		}
		n.Servers[0].Move("moved.test:7401", "moved.test:7501")
		nodetest.StartNodes(t, n.Servers[0])
		time.Sleep(10 * time.Second)
		if node, _ := n.Servers[1].Node().Map().Node(n.Servers[0].Node().Self().ID); node.Address != "moved.test:7401" {
			t.Errorf("the map has n1 at %s", node.Address)
		}
		n.SilenceGossip(false)
		n.wantNoFindings()
	})
}
