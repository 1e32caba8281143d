//go:build linux

package disk

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

// cluster is three nodes, which end with the test.
type cluster struct {
	*harness.Cluster
	t *testing.T
}

// newCluster starts three nodes and forms a cluster. place prepares the directory
// that is to hold a node's data directory; the flags are for all nodes.
func newCluster(t *testing.T, place func(node int, dir string), flags ...string) *cluster {
	t.Helper()
	return &cluster{t: t, Cluster: harness.New(t, harness.Config{
		Bin: bin, Dir: t.TempDir(), FirstPort: 25601, Nodes: 3, Flags: flags, Prepare: place})}
}

// metric reads a node's, one without labels.
func (c *cluster) metric(node int, name string) string {
	c.t.Helper()
	client := http.Client{Timeout: 5 * time.Second}
	resp, err := client.Get("http://" + c.Nodes[node].Admin + "/metrics")
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(page), "\n"+name+" ")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

// shard is what `kvctl cluster status -o json` says of one.
type shard struct {
	ID       uint64
	System   bool
	From, To uint32
	Ready    bool
	Leader   *struct{ Name string }
}

// shards asks some nodes, and answers nil when they do not answer.
func (c *cluster) shards(endpoints string) []shard {
	r := c.Kvctl("cluster", "status", "-o", "json", "--endpoints", endpoints, "--timeout", "3s")
	if r.Code != 0 {
		return nil
	}
	var status struct{ Shards []shard }
	if err := json.Unmarshal([]byte(r.Stdout), &status); err != nil {
		c.t.Fatalf("%v in %v", err, r)
	}
	return status.Shards
}

// ledBy counts the shards that have a leader that serves, and those of them that
// a node leads.
func ledBy(shards []shard, name string) (led, byIt int) {
	for _, s := range shards {
		if s.Leader == nil || !s.Ready {
			continue
		}
		led++
		if s.Leader.Name == name {
			byIt++
		}
	}
	return led, byIt
}

// spread has all shards led, and by each node one at least.
func (c *cluster) spread() []shard {
	c.t.Helper()
	var shards []shard
	c.Eventually("each node leads a shard", 30*time.Second, func() bool {
		shards = c.shards(c.Endpoints())
		for _, n := range c.Nodes {
			if led, byIt := ledBy(shards, n.Name); led == 0 || led < len(shards) || byIt == 0 {
				c.Kvctl("cluster", "balance-leaders") // it may be too early for that
				return false
			}
		}
		return true
	})
	return shards
}
