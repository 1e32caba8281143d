//go:build linux

package disk

import (
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

// cluster is three nodes, which end with the test.
type cluster struct {
	*harness.Supervised
	t *testing.T
}

// newCluster starts three nodes and forms a cluster. place prepares the directory
// that is to hold a node's data directory; the flags are for all nodes.
func newCluster(t *testing.T, place func(node int, dir string), flags ...string) *cluster {
	t.Helper()
	return &cluster{t: t, Supervised: harness.Supervise(t, harness.Config{
		Dir: t.TempDir(), FirstPort: 25601, Nodes: 3, Flags: flags, Prepare: place})}
}

// spaceLevel is what the first node's metrics say about its disk.
func (c *cluster) spaceLevel() float64 { return c.spaceLevelOf(c.Nodes[0]) }

func (c *cluster) spaceLevelOf(n *harness.Node) float64 {
	c.t.Helper()
	metrics, err := harness.Scrape(n.Admin)
	harness.Check(c.t, err)
	level, err := metrics.Sum("ringfort_disk_space_level")
	harness.Check(c.t, err)
	return level
}

// shards asks some nodes, and answers nil when they do not answer.
func (c *cluster) shards(endpoints string) []harness.Shard {
	return c.Shards("--endpoints", endpoints, "--timeout", "3s")
}

// ledBy counts the shards that have a leader that serves, and those of them that
// a node leads.
func ledBy(shards []harness.Shard, name string) (led, byIt int) {
	for _, s := range shards {
		if s.Leader.Name == "" || !s.Ready {
			continue
		}
		led++
		if s.Leader.Name == name {
			byIt++
		}
	}
	return led, byIt
}

// spread has all shards led, and at least one data shard by each node.
func (c *cluster) spread() []harness.Shard {
	c.t.Helper()
	var shards []harness.Shard
	c.Eventually("each node leads a shard", 30*time.Second, func() bool {
		shards = c.shards(c.Endpoints())
		for _, n := range c.Nodes {
			leadsData := slices.ContainsFunc(shards, func(s harness.Shard) bool { return !s.System && s.Leader.Name == n.Name })
			if led, _ := ledBy(shards, n.Name); led < len(shards) || !leadsData {
				c.Kvctl("cluster", "balance-leaders") // it may be too early for that
				return false
			}
		}
		return true
	})
	return shards
}
