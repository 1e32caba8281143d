package growth

import (
	"flag"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/nodetest"
)

var (
	growNodes   = flag.Int("growth.grow", 0, "nodes to which a cluster of three grows; 0 skips the test")
	quietPeriod = flag.Duration("growth.quiet", 2*time.Minute, "virtual time without a change after which growing or shrinking counts as finished")
)

const (
	maxImbalance     = 1.25
	maxShardsPerNode = 4
	// mergeLimit is generous, because merges begin only after a delay and are paced.
	mergeLimit = time.Hour
	// backgroundRate is the puts per second while replicas move. It is low because that takes minutes.
	backgroundRate = 10
)

func TestLoadSpreadsOverNewNodesAndShardsMergeWhenTheyLeave(t *testing.T) {
	if *growNodes == 0 {
		t.Skip("needs -growth.grow")
	}
	const first = 3
	withCluster(t, first, nodetest.DefaultShards, nil, func(c *cluster) {
		l := c.newLoad()
		c.fill(l.clients[0], valueBytes)

		stop := l.keepWriting(backgroundRate)
		added, err := c.Join(c.within(5*time.Minute), c.Servers[0], *growNodes-first)
		c.must(err)
		took := c.settle(*quietPeriod)
		stop()
		c.t.Logf("grew to %d nodes and %d shards in %s", *growNodes, c.shards(), took)
		c.checkBalance(l)
		grown := c.shards()

		stop = l.keepWriting(backgroundRate)
		took = c.remove(added)
		for waited := time.Duration(0); waited < mergeLimit && c.shards() > maxShardsPerNode*first; waited += time.Second {
			time.Sleep(time.Second)
			took += time.Second
		}
		took += c.settle(*quietPeriod)
		stop()
		c.t.Logf("shrank to %d nodes and %d shards in %s", first, c.shards(), took)
		if c.shards() > maxShardsPerNode*first {
			c.t.Errorf("%d of %d shards remain on %d nodes, want at most %d per node", c.shards(), grown, first, maxShardsPerNode)
		}
		c.checkBalance(l)
	})
}

// checkBalance checks that no write is lost, and that no node leads or stores too many of the keys.
func (c *cluster) checkBalance(l *load) {
	c.t.Helper()
	c.verify(l.clients[0], slotKeys(), valueBytes)
	c.verify(l.clients[0], l.written, valueBytes)
	reads := c.count(func() { c.verify(l.clients[0], slotKeys(), valueBytes) })
	held := c.holdings()
	led := spreadOf(reads, func(w work) uint64 { return w.served })
	stored := spreadOf(held, func(h holding) int { return h.slotsStored })
	c.t.Logf("per node, mean (busiest): keys led %v = %.2f times, keys stored %v = %.2f times, leaders %v, replicas %v, peers %v",
		led, led.imbalance(), stored, stored.imbalance(), spreadOf(held, func(h holding) int { return h.leaders }),
		spreadOf(held, func(h holding) int { return h.replicas }), spreadOf(c.Running(), peersOf))
	if balanced := led.imbalance() <= maxImbalance && stored.imbalance() <= maxImbalance; !balanced {
		c.t.Errorf("the busiest node has more than %.2f times the mean load", maxImbalance)
	}
}

// remove drains nodes all at once, removes and stops them, and returns how long that took.
func (c *cluster) remove(servers []*nodetest.Server) time.Duration {
	began, ctx := time.Now(), c.within(2*time.Hour)
	for _, s := range servers {
		c.must(c.AskController(ctx, func(admin adminv1.AdminClient) error {
			_, err := admin.DrainNode(ctx, &adminv1.DrainNodeRequest{Node: string(s.Node().Self().ID)})
			return err
		}))
	}
	for _, s := range servers {
		c.awaitNoReplicas(ctx, s)
		c.must(c.AskController(ctx, func(admin adminv1.AdminClient) error {
			_, err := admin.RemoveNode(ctx, &adminv1.RemoveNodeRequest{Node: string(s.Node().Self().ID)})
			return err
		}))
		c.must(s.Stop())
	}
	return time.Since(began).Round(time.Second)
}
