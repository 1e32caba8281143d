package placement

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/manual"
)

const healthySync = 2 * time.Millisecond

// slowdowns are by the cause that they should be reported with.
var slowdowns = map[string]func(*nodetest.Server) (end func()){
	"cpu": func(s *nodetest.Server) func() { return s.Throttle(160*time.Millisecond, 200*time.Millisecond) },
	"disk": func(s *nodetest.Server) func() {
		s.SlowLog(100 * time.Millisecond)
		return func() { s.SlowLog(healthySync) }
	},
}

// startCountingMarks also returns how often the last node has seen the mark change.
func startCountingMarks(t *testing.T, o nodetest.Options) (*nodetest.Cluster, *atomic.Int32) {
	o.Logger, o.Production, o.WrapDisk = nodetest.Logger(), true, nodetest.BenchmarkDisk
	o.Configure = func(i int, c *config.Config) {
		nodetest.WithAdmin(i, c)
		c.SplitBytes = 0
	}
	c, changes := nodetest.Start(t, o), new(atomic.Int32)
	for _, s := range c.Servers {
		s.SlowLog(healthySync)
	}
	var counting sync.WaitGroup
	t.Cleanup(counting.Wait)
	counting.Go(func() {
		isSlow := func(s *nodetest.Server) bool { return c.Servers[2].Node().IsSlow(s.Node().Self().ID) }
		for marked := -1; clock.Sleep(t.Context(), 100*time.Millisecond) == nil; {
			if now := slices.IndexFunc(c.Servers, isSlow); now != marked {
				marked = now
				changes.Add(1)
			}
		}
	})
	return c, changes
}

func leadsAny(c *nodetest.Cluster, s *nodetest.Server) bool {
	return slices.ContainsFunc(s.Node().Map().Records(), func(rec shardmap.Record) bool { return c.Leader(rec.Shard) == s })
}

// slowestPut writes to all shards for about a second.
func slowestPut(client nodetest.Client) (slowest time.Duration) {
	for i := range 20 {
		began := time.Now()
		client.MustPut(fmt.Sprint("k", i), "v")
		slowest = max(slowest, time.Since(began))
		time.Sleep(47 * time.Millisecond)
	}
	return slowest
}

func wantReportedAsSlow(t *testing.T, c *nodetest.Cluster, slow *nodetest.Server, cause string) {
	t.Helper()
	id := slow.Node().Self().ID
	for _, s := range c.Servers {
		if !s.Node().IsSlow(id) {
			t.Errorf("%s does not know of the mark", s.Name)
		}
	}
	report := health.Diagnose(c.Client(t, 1).Status(), time.Now())
	warns := slices.ContainsFunc(report.Warnings, func(p health.Problem) bool { return p.Code == health.NodeSlow && p.Nodes[0] == string(id) })
	if got := report.Nodes[slow.Index].Slow; !report.Healthy || !warns || got != cause {
		t.Errorf("the cause is %q, the problems are %v and the warnings are %v", got, report.Problems, report.Warnings)
	}
	if cause == "disk" {
		wantInManual(t, "nodes-slow", report.Warnings)
	}
	if series, _ := c.Scrape(t, slow.Index); series[`ringfort_node_slow{cause="`+cause+`"}`] != 1 {
		t.Error("the metric does not show the cause")
	}
}

func wantInManual(t *testing.T, block string, warnings []health.Problem) {
	t.Helper()
	var text string
	for _, p := range warnings {
		text += p.What + "\n"
	}
	if err := manual.Check(block, text); err != nil {
		t.Error(err)
	}
}

func TestSL4_LeadersLeaveASlowNodeAndReturn(t *testing.T) {
	for _, tc := range []struct {
		cause              string
		shards, controller int
		tier               testtier.Tier
	}{
		{"cpu", 6, 0, testtier.Gate}, {"cpu", 6, 1, testtier.Soak}, {"cpu", 1, 0, testtier.Soak}, {"cpu", 1, 1, testtier.Soak},
		{"disk", 1, 1, testtier.Gate}, {"disk", 1, 0, testtier.Soak}, {"disk", 6, 0, testtier.Soak}, {"disk", 6, 1, testtier.Soak},
	} {
		t.Run(fmt.Sprintf("%s, %d shards, controller on n%d", tc.cause, tc.shards, tc.controller+1), func(t *testing.T) {
			testtier.Require(t, tc.tier)
			synctest.Test(t, func(t *testing.T) {
				c, changes := startCountingMarks(t, nodetest.Options{Shards: tc.shards})
				slow, client := c.Servers[0], c.Client(t, 1)
				c.LeadBy(t, shardmap.SystemShard, c.Servers[tc.controller])
				c.LeadBy(t, shardmap.SystemShard+1, slow)
				slowestPut(client) // lets the nodes find the leaders
				healthy := slowestPut(client)

				end, began := slowdowns[tc.cause](slow), time.Now()
				for slowestPut(client) > 2*healthy || leadsAny(c, slow) {
					if time.Since(began) > 30*time.Second {
						t.Fatalf("a put still takes up to %v instead of %v", slowestPut(client), healthy)
					}
				}
				t.Logf("puts have been below twice %v for a second after %v", healthy, time.Since(began))
				time.Sleep(45 * time.Second) // idle, and longer than the probation and the wait for rebalancing
				wantReportedAsSlow(t, c, slow, tc.cause)
				if changes.Load() != 1 || leadsAny(c, slow) {
					t.Fatalf("the mark has changed %d times; the slow node leads: %t", changes.Load(), leadsAny(c, slow))
				}

				end()
				time.Sleep(80 * time.Second)
				if changes.Load() != 2 || tc.shards > 1 && !leadsAny(c, slow) {
					t.Errorf("the mark has changed %d times; the recovered node leads: %t", changes.Load(), leadsAny(c, slow))
				}
			})
		})
	}
}

func TestSL4_ASlowNodeIsTheLastChoiceUntilTheSettingIsOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, changes := startCountingMarks(t, nodetest.Options{Shards: 2})
		slow := c.Servers[0]
		slowdowns["disk"](slow)
		time.Sleep(20 * time.Second)
		for _, rec := range slices.Repeat(slow.Node().Map().Records(), 2) {
			g, _ := c.Leader(rec.Shard).Node().Store().Group(rec.Shard)
			if err := g.TransferLeadership(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
			if c.AwaitServed(t); leadsAny(c, slow) {
				t.Fatalf("shard %d went to the slow node", rec.Shard)
			}
		}
		if _, err := c.SetSetting(t.Context(), "avoid-slow-nodes", "off"); err != nil {
			t.Fatal(err)
		}
		if time.Sleep(20 * time.Second); changes.Load() != 2 {
			t.Errorf("the mark has changed %d times", changes.Load())
		}
	})
}

func TestSL1_APausedNodeIsSilentButNotSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, changes := startCountingMarks(t, nodetest.Options{Shards: 1})
		seen := func() *adminv1.NodeSummary { return c.Client(t, 1).Status().GetNodes()[0] }
		resume := c.Servers[0].Pause()
		if n := seen(); n.GetReachable() || !n.GetAlive() {
			t.Errorf("at the start of its pause, the node is %v", n)
		}
		if time.Sleep(20 * time.Second); seen().GetAlive() {
			t.Error("gossip has not noticed the pause")
		}
		resume()
		if time.Sleep(15 * time.Second); !seen().GetReachable() || changes.Load() != 0 {
			t.Errorf("the mark has changed %d times, and the node is %v", changes.Load(), seen())
		}
	})
}

func TestSL1_NoNodeIsMarkedIfNoOtherWouldDoBetter(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	for name, tc := range map[string]struct {
		nodetest.Options
		slowDisks int
	}{
		"uniformly slow disks": {nodetest.Options{Shards: 2}, 3},
		"round trips of 50 ms": {nodetest.Options{Shards: 2, Latency: 25 * time.Millisecond}, 0},
		"replication factor 1": {nodetest.Options{Shards: 3, ReplicationFactor: 1}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, changes := startCountingMarks(t, tc.Options)
			for _, s := range c.Servers[:tc.slowDisks] {
				slowdowns["disk"](s)
			}
			for client, began := c.Client(t, 1), time.Now(); time.Since(began) < 10*time.Minute; {
				slowestPut(client)
			}
			if changes.Load() != 0 {
				t.Errorf("%s: a node was marked", name)
			}
		})
	}
}
