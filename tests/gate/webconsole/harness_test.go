package webconsole

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func hostOf(node int) string    { return fmt.Sprintf("n%d.test", node+1) }
func addressOf(node int) string { return hostOf(node) + ":7601" }

// cluster is real nodes that serve the console.
type cluster struct {
	*nodetest.Cluster
	t *testing.T
}

func servingHTTP(o nodetest.Options) nodetest.Options {
	configure := o.Configure
	o.Configure = func(i int, c *config.Config) {
		if c.HTTPListen = addressOf(i); configure != nil {
			configure(i, c)
		}
	}
	return o
}

// withCluster runs a test in a bubble, with a browser on the first node.
func withCluster(t *testing.T, o nodetest.Options, test func(*testing.T, cluster, *browser)) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster{nodetest.Start(t, servingHTTP(o)), t}
		test(t, c, c.browser(0))
	})
}

// withNode runs a test against a cluster of one node.
func withNode(t *testing.T, test func(*testing.T, *browser)) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, _ cluster, b *browser) { test(t, b) })
}

func (c cluster) browser(node int) *browser { return newBrowser(c.t, c.Cluster, node, nil) }

func (c cluster) id(node int) string { return string(c.Servers[node].Node().Self().ID) }

// shardMap returns the first node's map.
func (c cluster) shardMap() *shardmap.Map { return c.Servers[0].Node().Map() }

// shardAt returns the shard that owns a slot.
func (c cluster) shardAt(slot shardmap.Slot) shardmap.Record {
	record, _ := c.shardMap().Lookup(slot)
	return record
}

// placeOf returns the nodes with and without a replica of a shard.
func (c cluster) placeOf(shard shardmap.Record) (with, without []int) {
	for i := range c.Servers {
		if _, has := shard.On(shardmap.NodeID(c.id(i))); has {
			with = append(with, i)
		} else {
			without = append(without, i)
		}
	}
	return with, without
}

// systemLeader waits for the leader of the system shard.
func (c cluster) systemLeader() (node int) {
	c.t.Helper()
	eventually(c.t, "the system shard has a leader", func() bool {
		node = slices.IndexFunc(c.Servers, func(s *nodetest.Server) bool {
			if !s.Up() {
				return false
			}
			g, ok := s.Node().Store().Group(shardmap.SystemShard)
			return ok && g.Status().Ready
		})
		return node >= 0
	})
	return node
}

// expand replaces {shard} with the first data shard, {node} with a node that has a replica of it, and {n1}
// with the first node.
func (c cluster) expand(target string) string {
	shard, holder := c.shardAt(0), c.id(0)
	if len(shard.Replicas) > 0 {
		holder = string(shard.Replicas[0].Node)
	}
	return strings.NewReplacer("{shard}", fmt.Sprint(shard.Shard), "{node}", holder, "{n1}", c.id(0)).Replace(target)
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for start := time.Now(); !holds(); time.Sleep(200 * time.Millisecond) {
		if time.Since(start) > time.Minute {
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

// awaitEmpty waits until a drained node has no replicas and the cluster is at rest.
func (c cluster) awaitEmpty(node int) {
	c.t.Helper()
	eventually(c.t, "the node is empty", func() bool {
		return !slices.ContainsFunc(c.shardMap().Records(), func(r shardmap.Record) bool {
			_, has := r.On(shardmap.NodeID(c.id(node)))
			return has
		})
	})
	must(c.t, c.AwaitLeaders(c.t.Context()))
}

// awaitJob returns the list of actions once none is running.
func (b *browser) awaitJob() (p page) {
	b.t.Helper()
	eventually(b.t, "the action has ended", func() bool {
		p = b.open("/ui/actions")
		return !strings.Contains(p.text("#jobs .badge"), "Running")
	})
	return p
}

var roles = []*adminv1.AccessRole{
	{Name: "viewer", Rights: []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_VIEW}},
	{Name: "operator", Rights: []adminv1.AccessRight{adminv1.AccessRight_ACCESS_RIGHT_OPERATE}},
	{Name: "reader", Rules: []*adminv1.AccessRule{{Prefix: []byte("a/"), Read: true}}},
	{Name: "writer", Rules: []*adminv1.AccessRule{{Prefix: []byte("a/"), Write: true}}},
	{Name: "editor", Rules: []*adminv1.AccessRule{{Prefix: []byte("a/"), Read: true, Write: true}}},
	{Name: "other", Rules: []*adminv1.AccessRule{{Prefix: []byte("b/"), Read: true, Write: true}}},
}

// withSecureCluster enforces permissions, and has a user for each of the roles.
func withSecureCluster(t *testing.T, o nodetest.Options, test func(*testing.T, cluster)) {
	o.Shards = 1
	o.Configure = func(_ int, cfg *config.Config) { cfg.SlowRequestThreshold = time.Millisecond }
	synctest.Test(t, func(t *testing.T) { test(t, cluster{nodetest.StartSecure(t, servingHTTP(o), roles...), t}) })
}

func (c cluster) withCertificate(user string, node int) *browser {
	return newBrowser(c.t, c.Cluster, node, c.TLS(user, node))
}

// withToken returns a browser without credentials if the user has no token.
func (c cluster) withToken(user string, node int) *browser {
	b := c.withCertificate("", node)
	b.token = c.Tokens[user]
	return b
}
